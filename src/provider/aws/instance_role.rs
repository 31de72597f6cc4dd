//! The credentials of the EC2 instance that this replica runs on.

use aws_credential_types::Credentials;
use reqwest::{Method, Url};
use serde::Deserialize;

use crate::{
    ProviderError,
    call_kind::{Kind, quote},
    cloud::{Services, of_metadata},
    timestamp,
};

/// URL of the instance metadata service. Source: "Use the Instance Metadata Service", EC2 user guide.
pub(super) const METADATA: &str = "http://169.254.169.254";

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
pub(super) async fn load(
    services: &Services,
    metadata: &Url,
) -> Result<Credentials, ProviderError> {
    let api = services.local().api(metadata.as_str())?;
    const ROLES: &str = "latest/meta-data/iam/security-credentials/";
    let below = |path: &str| metadata.join(path).unwrap_or_else(|_| metadata.clone());
    let send = async |request| -> Result<String, ProviderError> {
        let reply = api.send(request, Kind::Read).await.map_err(of_metadata)?;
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
    parse(&key, &quote(role.as_bytes()), api.clock.wall_ms())
}

fn parse(text: &str, role: &str, now_ms: u64) -> Result<Credentials, ProviderError> {
    let key: RoleKey = serde_json::from_str(text).map_err(|error| {
        let error = quote(error.to_string().as_bytes());
        ProviderError::Unauthorized(format!(
            "cannot parse the metadata service's credentials for role {role}: {error}"
        ))
    })?;
    if key.expiration.is_some_and(|at| at <= now_ms) {
        return Err(ProviderError::Unauthorized(format!(
            "the credentials for role {role} have expired"
        )));
    }
    // EC2 rotates role credentials before they expire. Omitting the expiry makes the cache reload
    // them every minute.
    Ok(Credentials::new(
        key.access_key_id,
        key.secret_access_key,
        Some(key.token),
        None,
        "instance",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fuzz_role_credentials_are_parsed_or_yield_a_short_error() {
        const WORDS: [&str; 2] = ["9999-12-30T00:00:00Z", "-009999-01-03T00:00:00Z"];
        let seed = r#"{"AccessKeyId": "A", "SecretAccessKey": "s", "Token": "t",
            "Expiration": "2027-01-01T00:00:00Z"}"#;
        navarch_fuzz::Target::document("aws-role", &WORDS).cases(500).seed(seed).check(|input| {
            if let Err(error) = parse(&String::from_utf8_lossy(input), "r", 1) {
                assert!(error.to_string().len() < 2_000);
            }
        });
    }
}
