//! Looks for AWS credentials in the same order as the AWS CLI (`create_credential_resolver` in
//! botocore), but queries the instance metadata service only if `credentials: instance` is set.

use std::{io, path::PathBuf};

use aws_config::{
    ecs::EcsCredentialsProvider,
    profile::{Profile, ProfileFileCredentialsProvider},
    web_identity_token::{StaticConfiguration, WebIdentityTokenCredentialsProvider},
};
use aws_credential_types::{
    Credentials,
    credential_fn::provide_credentials_fn,
    provider::{ProvideCredentials, error::CredentialsError},
};
use aws_runtime::env_config::file::{EnvConfigFileKind, EnvConfigFiles};
use navarch_host::FileLimit;
use navarch_outbound::{causes, quote_up_to};
use reqwest::Url;

use super::{instance_role, sdk_http::sdk_config};
use crate::{
    ProviderError,
    cloud::{CloudOptions, Services},
    environment::Environment,
};

const NONE_FOUND: &str = "no AWS credentials were found in this replica's environment \
    (AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, web identity, container credentials) or in the \
    files of the AWS CLI; provide them and restart the replica, or set `credentials: instance` to \
    use the instance role";

/// The keys that configure a credential source in an AWS profile.
const SOURCES: [&str; 6] = [
    "role_arn",
    "sso_session",
    "sso_start_url",
    "credential_process",
    "aws_access_key_id",
    "login_session",
];

/// The credential sources that one AWS provider tries in order.
pub(super) struct Chain {
    services: Services,
    environment: Environment,
    /// The region of the Security Token Service.
    region: String,
    /// The URL of the instance metadata service, if the configuration allows its use.
    metadata: Option<Url>,
}

/// The contents of the AWS CLI's `config` and `credentials` files. A missing file reads as empty.
struct Files {
    config: String,
    credentials: String,
}

impl Chain {
    /// Creates the credential chain without loading credentials.
    ///
    /// # Errors
    /// Fails if the replica has no source of credentials at all.
    pub(super) fn new(
        services: Services,
        environment: Environment,
        region: String,
    ) -> Result<Self, String> {
        let metadata = CloudOptions(&services.spec).metadata(instance_role::METADATA)?;
        let chain = Self { services, environment, region, metadata };
        let has_source = chain.metadata.is_some()
            || chain.environment_key().is_some()
            || chain.web_identity().is_some()
            || chain.has_container()
            || chain.paths().iter().flatten().any(|path| path.exists());
        if has_source { Ok(chain) } else { Err(NONE_FOUND.to_owned()) }
    }

    /// Loads credentials. The AWS CLI's files are reread each time, because other tools rewrite
    /// them.
    pub(super) async fn load(&self) -> Result<Credentials, ProviderError> {
        let named = CloudOptions(&self.services.spec).text("profile");
        if let Some(metadata) = &self.metadata
            && !self.assumes_role_from_instance(named).await
        {
            return instance_role::load(&self.services, metadata).await;
        }
        // As with the AWS CLI's `--profile`, a named profile overrides keys in the environment.
        if let Some(key) = self.environment_key().filter(|_| named.is_empty()) {
            return Ok(key);
        }
        let chosen = Some(named.to_owned()).filter(|name| !name.is_empty());
        let chosen = chosen.or_else(|| self.variable("AWS_DEFAULT_PROFILE"));
        let chosen = chosen.or_else(|| self.variable("AWS_PROFILE"));
        let name = chosen.as_deref().unwrap_or("default");
        let files = self.files()?;
        let profile = files.profile(name).await?;
        if profile.is_none() && chosen.is_some() {
            return Err(no_credentials(name));
        }
        let has = |key: &str| profile.as_ref().is_some_and(|one| one.get(key).is_some());
        let assumes_role = has("role_arn") && !has("web_identity_token_file");
        if let Some(identity) = self.web_identity().filter(|_| named.is_empty() && !assumes_role) {
            let provider = WebIdentityTokenCredentialsProvider::builder()
                .configure(&sdk_config(self.services.clone(), &self.region))
                .static_configuration(identity);
            return provide(provider.build(), "web identity").await;
        }
        if SOURCES.iter().any(|key| has(key)) {
            // An access key in the credentials file takes precedence over `credential_process`, as
            // in the AWS CLI. The SDK uses the opposite order.
            let only_keys = Files { config: String::new(), credentials: files.credentials.clone() };
            let key = only_keys.profile(name).await?.and_then(|one| key_of(&one));
            return match key.filter(|_| !SOURCES[..3].iter().any(|key| has(key))) {
                Some(key) => Ok(key),
                None => self.load_profile(&files, name).await,
            };
        }
        match (self.has_container(), &profile) {
            (true, _) => provide(self.container(), "container credentials").await,
            (false, Some(_)) => Err(no_credentials(name)),
            (false, None) => Err(ProviderError::Unauthorized(NONE_FOUND.to_owned())),
        }
    }

    /// Returns whether the configured profile uses the instance role to assume another role.
    async fn assumes_role_from_instance(&self, name: &str) -> bool {
        let Some(files) = self.files().ok().filter(|_| !name.is_empty()) else { return false };
        let profile = files.profile(name).await.ok().flatten();
        profile.is_some_and(|one| one.get("credential_source") == Some("Ec2InstanceMetadata"))
    }

    async fn load_profile(&self, files: &Files, name: &str) -> Result<Credentials, ProviderError> {
        let (services, metadata) = (self.services.clone(), self.metadata.clone());
        let instance = provide_credentials_fn(move || {
            let (services, metadata) = (services.clone(), metadata.clone());
            async move {
                let metadata = metadata.ok_or_else(|| {
                    CredentialsError::invalid_configuration(
                        "the profile needs the instance metadata service; to allow that, set \
                         `credentials: instance` and `profile` in the provider's configuration",
                    )
                })?;
                let key = instance_role::load(&services, &metadata).await;
                key.map_err(CredentialsError::provider_error)
            }
        });
        let provider = ProfileFileCredentialsProvider::builder()
            .configure(&sdk_config(self.services.clone(), &self.region))
            .profile_files(files.for_sdk())
            .profile_name(name)
            .with_custom_provider("Ec2InstanceMetadata", instance)
            .with_custom_provider("EcsContainer", self.container());
        provide(provider.build(), &format!("profile [{name}]")).await
    }

    fn variable(&self, name: &str) -> Option<String> {
        (self.environment)(name).filter(|value| !value.is_empty())
    }

    fn environment_key(&self) -> Option<Credentials> {
        let id = self.variable("AWS_ACCESS_KEY_ID")?;
        let (secret, session) =
            (self.variable("AWS_SECRET_ACCESS_KEY")?, self.variable("AWS_SESSION_TOKEN"));
        Some(Credentials::new(id, secret, session, None, "environment"))
    }

    fn web_identity(&self) -> Option<StaticConfiguration> {
        Some(StaticConfiguration {
            web_identity_token_file: self.variable("AWS_WEB_IDENTITY_TOKEN_FILE")?.into(),
            role_arn: self.variable("AWS_ROLE_ARN")?,
            session_name: self.variable("AWS_ROLE_SESSION_NAME").unwrap_or("navarch".to_owned()),
        })
    }

    fn has_container(&self) -> bool {
        let names =
            ["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI"];
        names.iter().any(|name| self.variable(name).is_some())
    }

    fn container(&self) -> EcsCredentialsProvider {
        let config = sdk_config(self.services.local(), &self.region);
        EcsCredentialsProvider::builder().configure(&config).build()
    }

    /// Returns the paths of the configuration file and of the credentials file.
    fn paths(&self) -> [Option<PathBuf>; 2] {
        let defaults = [
            ("AWS_CONFIG_FILE", "~/.aws/config"),
            ("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials"),
        ];
        defaults.map(|(variable, default)| {
            let path = self.variable(variable).unwrap_or_else(|| default.to_owned());
            match path.strip_prefix("~/") {
                Some(rest) => Some(PathBuf::from(self.variable("HOME")?).join(rest)),
                None => Some(path.into()),
            }
        })
    }

    fn files(&self) -> Result<Files, ProviderError> {
        let [config, credentials] = self.paths().map(|path| {
            let Some(path) = path else { return Ok(String::new()) };
            match FileLimit::DEFAULT.read_lossy_text(&path) {
                Ok(text) => Ok(unindented(&text)),
                // A file in an inaccessible directory counts as missing, because system services
                // often cannot access their home directory.
                Err(error) if error.kind() == io::ErrorKind::NotFound || !path.exists() => {
                    Ok(String::new())
                }
                Err(error) => {
                    Err(ProviderError::Unauthorized(format!("{}: {error}", path.display())))
                }
            }
        });
        Ok(Files { config: config?, credentials: credentials? })
    }
}

impl Files {
    fn for_sdk(&self) -> EnvConfigFiles {
        EnvConfigFiles::builder()
            .with_contents(EnvConfigFileKind::Config, &self.config)
            .with_contents(EnvConfigFileKind::Credentials, &self.credentials)
            .build()
    }

    async fn profile(&self, name: &str) -> Result<Option<Profile>, ProviderError> {
        let (system, environment) = Default::default();
        let profiles =
            aws_config::profile::load(&system, &environment, &self.for_sdk(), None).await;
        let profiles = profiles.map_err(|error| failed("the files of the AWS CLI", &error))?;
        Ok(profiles.get_profile(name).cloned())
    }
}

/// Removes the indentation of a section's settings. The CLI accepts indented settings,
/// but the SDK takes them for the continuation of a value.
fn unindented(text: &str) -> String {
    let mut indent = None;
    let lines = text.lines().map(|line| {
        let trimmed = line.trim_start();
        let own = line.len() - trimmed.len();
        if trimmed.starts_with('[') {
            indent = None;
        } else if !trimmed.is_empty()
            && !trimmed.starts_with(['#', ';'])
            && own > *indent.get_or_insert(own)
        {
            return line;
        }
        trimmed
    });
    lines.collect::<Vec<_>>().join("\n")
}

fn key_of(profile: &Profile) -> Option<Credentials> {
    let (id, secret) = (profile.get("aws_access_key_id")?, profile.get("aws_secret_access_key")?);
    let session = profile.get("aws_session_token").map(ToOwned::to_owned);
    Some(Credentials::new(id, secret, session, None, "file"))
}

async fn provide(
    provider: impl ProvideCredentials,
    source: &str,
) -> Result<Credentials, ProviderError> {
    provider.provide_credentials().await.map_err(|error| failed(source, &error))
}

fn failed(source: &str, error: &dyn std::error::Error) -> ProviderError {
    let cause = quote_up_to(causes(error).as_bytes(), 600);
    ProviderError::Unauthorized(format!("cannot get AWS credentials from {source}: {cause}"))
}

fn no_credentials(profile: &str) -> ProviderError {
    ProviderError::Unauthorized(format!(
        "the files of the AWS CLI have no credentials for profile [{profile}]; add them, or set \
         `profile` or AWS_PROFILE to another profile"
    ))
}

#[cfg(test)]
#[path = "chain_test.rs"]
mod tests;
