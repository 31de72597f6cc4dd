use std::{fs, path::PathBuf, time::Duration};

use navarch_host::Instant;
use reqwest::{Method, Url};
use secrecy::SecretString;
use serde::Deserialize;
use tokio::sync::Mutex;

use super::signature::AccessKey;
use crate::{
    ProviderError,
    call_kind::{Kind, quote},
    cloud::{CloudApi, CloudOptions},
    registry::Environment,
    timestamp,
};

/// URL of the instance metadata service, which provides the instance role's credentials. Source:
/// "Use the Instance Metadata Service", EC2 user guide.
const METADATA: &str = "http://169.254.169.254";

/// How long a loaded access key is cached. Credential files can change, and role keys are rotated
/// well before they expire.
const CACHE_TTL: Duration = Duration::from_secs(60);

/// Loads and caches the AWS access key.
pub(super) struct Credentials {
    source: Source,
    last: Mutex<Option<(Instant, AccessKey)>>,
}

enum Source {
    Environment(AccessKey),
    /// A shared credentials file in the AWS CLI's format.
    File {
        path: PathBuf,
        profile: String,
    },
    /// The IAM role of the instance that this replica runs on.
    Role {
        metadata: Url,
    },
}

impl Credentials {
    /// Selects the credential source. The metadata service is used only with
    /// `credentials: instance`.
    ///
    /// # Errors
    /// Fails if no credentials are found. The message explains how to provide them.
    pub(super) fn find(
        options: CloudOptions<'_>,
        environment: &Environment,
    ) -> Result<Self, String> {
        let read = |name: &str| environment(name).filter(|value| !value.is_empty());
        let named = options.text("profile");
        let profile = Some(named.to_owned()).filter(|name| !name.is_empty());
        let of_environment = read("AWS_ACCESS_KEY_ID").zip(read("AWS_SECRET_ACCESS_KEY"));
        let source = if let Some(metadata) = options.metadata(METADATA)? {
            Source::Role { metadata }
        } else if let Some((id, secret)) = of_environment.filter(|_| profile.is_none()) {
            let session = read("AWS_SESSION_TOKEN").map(SecretString::from);
            Source::Environment(AccessKey { id, secret: secret.into(), session })
        } else {
            let named = read("AWS_SHARED_CREDENTIALS_FILE").map(PathBuf::from);
            let default_path =
                || read("HOME").map(|home| PathBuf::from(home).join(".aws/credentials"));
            let path = named.or_else(default_path).filter(|path| path.exists());
            let profile = profile.or_else(|| read("AWS_PROFILE"));
            let profile = profile.unwrap_or_else(|| "default".to_owned());
            let path = path.ok_or(
                "this replica's environment has no AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, \
                 and there is no credentials file; set them and restart the replica, or set \
                 `credentials: instance` to use the instance role",
            )?;
            Source::File { path, profile }
        };
        Ok(Self { source, last: Mutex::default() })
    }

    /// Returns the current access key, reloading it if the cached one is stale.
    pub(super) async fn key(&self, api: &CloudApi) -> Result<AccessKey, ProviderError> {
        if let Source::Environment(key) = &self.source {
            return Ok(key.clone());
        }
        let mut last = self.last.lock().await;
        let now = api.clock.now();
        if let Some((at, key)) = &*last
            && now.since(*at) < CACHE_TTL
        {
            return Ok(key.clone());
        }
        let key = match &self.source {
            Source::Environment(key) => key.clone(),
            Source::File { path, profile } => {
                let text = fs::read_to_string(path).map_err(|error| error.to_string());
                let key = text.and_then(|text| from_profile(&text, profile));
                key.map_err(|error| {
                    ProviderError::Unauthorized(format!("{}: {error}", path.display()))
                })?
            }
            Source::Role { metadata } => from_instance_role(api, metadata).await?,
        };
        *last = Some((now, key.clone()));
        Ok(key)
    }
}

/// Parses one profile of an AWS CLI credentials file, which has sections in brackets,
/// `name = value` lines, and comments after `#` or `;`.
fn from_profile(text: &str, profile: &str) -> Result<AccessKey, String> {
    let mut is_in = false;
    let (mut id, mut secret, mut session) = (None, None, None);
    for line in text.trim_start_matches('\u{feff}').lines().map(str::trim) {
        if let Some(name) = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            is_in = name.trim() == profile;
        } else if let Some((name, value)) = line.split_once('=').filter(|_| is_in) {
            let value = Some(value.trim().to_owned());
            match name.trim().to_ascii_lowercase().as_str() {
                "aws_access_key_id" => id = value,
                "aws_secret_access_key" => secret = value,
                "aws_session_token" => session = value,
                _ => {}
            }
        }
    }
    let (Some(id), Some(secret)) = (id, secret) else {
        return Err(format!(
            "profile [{profile}] has no aws_access_key_id and aws_secret_access_key; set \
             AWS_PROFILE to use another profile"
        ));
    };
    Ok(AccessKey { id, secret: secret.into(), session: session.map(SecretString::from) })
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct RoleKey {
    access_key_id: String,
    secret_access_key: String,
    token: String,
    #[serde(default, with = "timestamp::optional")]
    expiration: Option<u64>,
}

/// Fetches the instance role's credentials with IMDSv2.
async fn from_instance_role(api: &CloudApi, metadata: &Url) -> Result<AccessKey, ProviderError> {
    const ROLES: &str = "latest/meta-data/iam/security-credentials/";
    let below = |path: &str| metadata.join(path).unwrap_or_else(|_| metadata.clone());
    let send = async |request| -> Result<String, ProviderError> {
        let reply = api.send(request, Kind::Read).await?;
        match reply.status.is_success() {
            true => Ok(String::from_utf8_lossy(&reply.body).trim().to_owned()),
            false => Err(ProviderError::Unauthorized(format!(
                "the metadata service returned no role credentials for this machine ({}): {}; \
                 attach an instance profile",
                reply.status,
                quote(&reply.body)
            ))),
        }
    };
    let token = api.request_to(Method::PUT, below("latest/api/token"));
    let token = send(token.header("x-aws-ec2-metadata-token-ttl-seconds", 300)).await?;
    let get = |path: &str| {
        api.request_to(Method::GET, below(path)).header("x-aws-ec2-metadata-token", &token)
    };
    let role = send(get(ROLES)).await?;
    let role = role.lines().next().unwrap_or_default();
    let key = send(get(&format!("{ROLES}{role}"))).await?;
    let key: RoleKey = serde_json::from_str(&key).map_err(|error| {
        ProviderError::Unauthorized(format!(
            "cannot parse the metadata service's credentials for role {role}: {error}"
        ))
    })?;
    if key.expiration.is_some_and(|at| at <= api.clock.wall_ms()) {
        return Err(ProviderError::Unauthorized(format!(
            "the credentials for role {role} have expired"
        )));
    }
    let (id, secret) = (key.access_key_id, key.secret_access_key.into());
    Ok(AccessKey { id, secret, session: Some(key.token.into()) })
}

#[cfg(test)]
mod tests {
    use secrecy::ExposeSecret as _;

    use super::*;

    #[test]
    fn credentials_file_may_have_bom_crlf_and_irregular_spacing() {
        let text = "\u{feff}# mine\r\n[default]\r\naws_access_key_id=A\r\naws_secret_access_key = s=1\r\n\r\n[ gpu ]\r\n\
                    AWS_ACCESS_KEY_ID = B\r\naws_secret_access_key = t\r\naws_session_token = u\r\n";
        let default = from_profile(text, "default").unwrap();
        assert_eq!((default.id.as_str(), default.secret.expose_secret()), ("A", "s=1"));
        let gpu = from_profile(text, "gpu").unwrap();
        assert_eq!((gpu.id.as_str(), gpu.session.unwrap().expose_secret()), ("B", "u"));
        assert!(from_profile(text, "other").unwrap_err().contains("[other]"));
    }
}
