//! Builds providers from their configuration.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    path::PathBuf,
    sync::Arc,
};

use navarch_config::ProviderType;
use navarch_host::{Clock, Spawner, panic_message};
use navarch_proto::fleet::ProviderSpec;
use secrecy::SecretString;

pub use super::environment::Environment;
use super::{
    CustomProviders, Provider,
    aws::AwsProvider,
    catalogue::{UnknownKind, type_of},
    cloud::Caller,
    docker::DockerProvider,
    fake::{AgentLauncher, CloudOptions, FakeProvider},
    gcp::GcpProvider,
    guarded::Guarded,
    http::{HttpOptions, HttpOptionsError, HttpProvider},
    kubernetes::KubernetesProvider,
    lambda::LambdaProvider,
    static_hosts::StaticProvider,
};

/// The replica's resources and settings that are needed to build a provider.
pub struct BuildContext {
    /// The clock for timeouts and delays.
    pub clock: Clock,
    /// Spawns the tasks of simulated machines.
    pub spawner: Arc<dyn Spawner>,
    /// Starts agents on simulated machines.
    pub booter: Arc<dyn AgentLauncher>,
    /// Number of voters in the group. In-process simulated machines require a single voter.
    pub voters: usize,
    /// The replica's name, which is sent to providers for their audit logs.
    pub replica: String,
    /// Looks up this replica's environment variables. Secrets come from there and are never stored
    /// in the fleet state.
    pub environment: Environment,
    /// The custom providers of the application that embeds this replica.
    pub own: CustomProviders,
}

/// The reason why a provider could not be built. Its pools are blocked and report this error, while
/// the rest of the fleet keeps operating.
#[derive(Debug, thiserror::Error)]
pub enum BuildError {
    /// The configured `type` is unknown.
    #[error("provider {provider:?}: {source}")]
    UnknownKind {
        /// The provider's configured name.
        provider: String,
        /// The error that names the unknown type.
        source: UnknownKind,
    },
    /// In-process simulated machines are configured for a group with several voters. A failover
    /// would lose them.
    #[error(
        "provider {provider:?}: type fake keeps its machines in the replica's memory, so it \
         requires a single-replica group, but this group has {voters} voters. Run `navarch \
         fake-cloud` and set type http with its url"
    )]
    FakeInGroup {
        /// The provider's configured name.
        provider: String,
        /// Number of voters in the group.
        voters: usize,
    },
    /// The environment variable that should hold the token is not set on this replica.
    #[error(
        "provider {provider:?}: the environment variable {variable:?} (token_env) is not set on \
         this replica; set it and restart the replica"
    )]
    MissingVariable {
        /// The provider's configured name.
        provider: String,
        /// Name of the missing environment variable.
        variable: String,
    },
    /// The embedding application has not registered a custom provider with this name.
    #[error(
        "provider {provider:?} is of type custom, but the binary that the leader {replica:?} \
         runs does not register a custom provider with that name; run a binary that includes the \
         provider on every replica, or change the provider's type"
    )]
    NoOwn {
        /// The provider's configured name.
        provider: String,
        /// Name of the replica that lacks the provider.
        replica: String,
    },
    /// A custom factory or a built-in provider rejected the configuration.
    #[error("provider {provider:?}: {reason}")]
    Own {
        /// The provider's configured name.
        provider: String,
        /// Why the configuration was rejected.
        reason: String,
    },
    /// The HTTP provider's options are invalid.
    #[error("provider {provider:?}: {source}")]
    Http {
        /// The provider's configured name.
        provider: String,
        /// The validation error.
        source: HttpOptionsError,
    },
}

/// Builds the provider that `spec` describes, without connecting to it. A `fake` provider with a
/// `url` uses the fake cloud at that URL.
///
/// # Errors
/// Returns a [`BuildError`] that names the provider and how to fix the problem.
pub fn build(spec: &ProviderSpec, context: &BuildContext) -> Result<Arc<dyn Provider>, BuildError> {
    let kind = type_of(spec)
        .map_err(|source| BuildError::UnknownKind { provider: spec.name.clone(), source })?;
    let user_agent = user_agent(&context.replica);
    let caller = Caller { user_agent: &user_agent, clock: &context.clock };
    let environment = &context.environment;
    let built = match kind {
        ProviderType::Fake if spec.url.is_empty() => return build_fake(spec, context),
        ProviderType::Fake | ProviderType::Http => return build_http(spec, context),
        ProviderType::Custom => return build_custom(spec, context),
        ProviderType::Lambda => build_lambda(spec, environment, caller).map(shared),
        ProviderType::Gcp => GcpProvider::new(spec, environment, caller).map(shared),
        ProviderType::Aws => AwsProvider::new(spec, environment, caller).map(shared),
        ProviderType::Static => StaticProvider::new(spec, environment, caller).map(shared),
        ProviderType::Docker => DockerProvider::new(spec, caller).map(shared),
        ProviderType::Kubernetes => KubernetesProvider::new(spec, environment, caller).map(shared),
    };
    built.map_err(|reason| BuildError::Own { provider: spec.name.clone(), reason })
}

fn shared(provider: impl Provider + 'static) -> Arc<dyn Provider> {
    Arc::new(provider)
}

fn build_lambda(
    spec: &ProviderSpec,
    environment: &Environment,
    caller: Caller<'_>,
) -> Result<LambdaProvider, String> {
    let variable = ProviderType::Lambda.secret_variable(spec);
    let key = environment(variable).filter(|key| !key.is_empty()).ok_or_else(|| {
        format!(
            "the environment variable {variable} (the API key) is not set on this replica; set \
             it and restart the replica"
        )
    })?;
    LambdaProvider::new(spec, SecretString::from(key), caller).map_err(|error| error.to_string())
}

/// Returns the `User-Agent` value for requests to clouds.
pub(crate) fn user_agent(replica: &str) -> String {
    format!("navarch/{} ({})", env!("CARGO_PKG_VERSION"), header_safe(replica))
}

fn build_http(
    spec: &ProviderSpec,
    context: &BuildContext,
) -> Result<Arc<dyn Provider>, BuildError> {
    let mut options = HttpOptions::new(spec.url.as_str(), context.clock.clone());
    options.caller = user_agent(&context.replica);
    options.ca_file = (!spec.ca_file.is_empty()).then(|| PathBuf::from(&spec.ca_file));
    if !spec.token_env.is_empty() {
        let token = (context.environment)(&spec.token_env).filter(|token| !token.is_empty());
        let token = token.ok_or_else(|| BuildError::MissingVariable {
            provider: spec.name.clone(),
            variable: spec.token_env.clone(),
        })?;
        options.token = Some(SecretString::from(token));
    }
    let provider = HttpProvider::through(options, super::cloud::CloudOptions(spec).text("proxy"))
        .map_err(|source| BuildError::Http { provider: spec.name.clone(), source })?;
    Ok(Arc::new(provider))
}

fn build_fake(
    spec: &ProviderSpec,
    context: &BuildContext,
) -> Result<Arc<dyn Provider>, BuildError> {
    if context.voters > 1 {
        return Err(BuildError::FakeInGroup {
            provider: spec.name.clone(),
            voters: context.voters,
        });
    }
    let mut options = CloudOptions::default();
    if spec.gpu_count > 0 {
        options.default_gpu_count = spec.gpu_count;
    }
    Ok(Arc::new(FakeProvider::new(
        options,
        context.clock.clone(),
        Arc::clone(&context.spawner),
        Arc::clone(&context.booter),
    )))
}

fn build_custom(
    spec: &ProviderSpec,
    context: &BuildContext,
) -> Result<Arc<dyn Provider>, BuildError> {
    let provider = spec.name.clone();
    let Some(build) = context.own.get(&provider) else {
        return Err(BuildError::NoOwn { provider, replica: context.replica.clone() });
    };
    // The factory is third-party code, and its panic must not abort the calling controller.
    let built = catch_unwind(AssertUnwindSafe(|| build(spec))).unwrap_or_else(|panic| {
        Err(format!("the provider's factory function panicked: {}", panic_message(&*panic)))
    });
    let built = built.map_err(|reason| BuildError::Own { provider, reason })?;
    Ok(Arc::new(Guarded { provider: built, clock: context.clock.clone() }))
}

/// Replaces the characters in a replica's name that are unsafe in an HTTP header.
fn header_safe(name: &str) -> String {
    name.chars().map(|one| if one.is_ascii_graphic() { one } else { '_' }).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use navarch_host::{FakeClock, SystemSpawner};

    use super::*;
    use crate::{InstanceType, Machine, Order, ProviderError, Termination, fake::NoAgents};

    fn context(voters: usize) -> BuildContext {
        BuildContext {
            clock: Clock::fake(FakeClock::new(0)),
            spawner: SystemSpawner::current(),
            booter: Arc::new(NoAgents),
            voters,
            replica: "r1".into(),
            environment: Arc::new(|name| (name == "TOKEN").then(|| "secret".to_owned())),
            own: CustomProviders::default(),
        }
    }

    fn spec(kind: &str, url: &str, token_env: &str) -> ProviderSpec {
        ProviderSpec {
            name: "p".into(),
            r#type: kind.into(),
            url: url.into(),
            token_env: token_env.into(),
            ..ProviderSpec::default()
        }
    }

    #[tokio::test]
    async fn invalid_provider_config_fails_to_build_with_an_explanation() {
        let table = [
            (spec("http", "http://127.0.0.1:1/base", "TOKEN"), 3, ""),
            (spec("http", "https://cloud.example", ""), 3, ""),
            (spec("fake", "", ""), 1, ""),
            (spec("fake", "http://127.0.0.1:1", ""), 3, ""),
            (spec("fake", "", ""), 3, "single-replica group, but this group has 3 voters"),
            (spec("aws", "", ""), 1, "no region is configured"),
            (spec("gcp", "", ""), 1, "no credentials are configured"),
            (spec("lambda", "", ""), 1, "LAMBDA_API_KEY (the API key) is not set"),
            (spec("static", "", ""), 3, ""),
            (spec("docker", "", ""), 1, "no image is configured"),
            (spec("kubernetes", "", ""), 3, "no kubeconfig is set"),
            (
                spec("custom", "", ""),
                1,
                "the leader \"r1\" runs does not register a custom provider with that name",
            ),
            (spec("azure", "", ""), 1, r#"no provider type "azure""#),
            (spec("http", "", ""), 1, "cannot be used"),
            (spec("http", "ftp://x", ""), 1, "must start with http"),
            (spec("http", "http://x?y", ""), 1, "must not have a query"),
            (spec("http", "http://me:pw@x", ""), 1, "token_env"),
            (spec("http", "http://x", "ABSENT"), 1, r#""ABSENT" (token_env) is not set"#),
        ];
        for (spec, voters, expected) in table {
            match build(&spec, &context(voters)) {
                Ok(_) => assert_eq!(expected, "", "{spec:?}"),
                Err(error) => {
                    let message = error.to_string();
                    assert!(!expected.is_empty() && message.contains(expected), "{message}");
                    assert!(!message.contains("pw@"), "{message}");
                }
            }
        }
    }

    #[tokio::test]
    async fn custom_provider_panics_and_timeouts_become_errors() {
        struct FaultyProvider;

        #[async_trait::async_trait]
        impl Provider for FaultyProvider {
            async fn order(&self, _: &Order, _: u64) -> Result<Machine, ProviderError> {
                panic!("no luck")
            }

            async fn get(&self, _: &str) -> Result<Option<Machine>, ProviderError> {
                Ok(None)
            }

            async fn list(&self, _: (&str, &str)) -> Result<Vec<Machine>, ProviderError> {
                std::future::pending().await
            }

            async fn terminate(&self, _: &str, _: u64) -> Result<Termination, ProviderError> {
                panic!("no luck")
            }

            async fn instance_types(&self) -> Result<Vec<InstanceType>, ProviderError> {
                panic!("no luck")
            }
        }

        let time = FakeClock::new(0);
        let mut context = context(3);
        context.clock = Clock::fake(Arc::clone(&time));
        context.own.add(
            "p",
            Arc::new(|spec| match spec.region.as_str() {
                "" => Ok(Arc::new(FaultyProvider)),
                region => Err(format!("there are no racks in {region}")),
            }),
        );
        let own = build(&spec("custom", "", ""), &context).ok().unwrap();
        assert_eq!(own.get("m").await, Ok(None));
        let panicked = || "the provider panicked, no luck".to_owned();
        let order = Order { instance_id: "i".to_owned(), request_body: Vec::new().into() };
        assert_eq!(own.order(&order, 1).await, Err(ProviderError::Ambiguous(panicked())));
        assert_eq!(own.terminate("m", 1).await, Err(ProviderError::Ambiguous(panicked())));
        assert_eq!(own.instance_types().await, Err(ProviderError::Unanswered(panicked())));
        let (late, ()) = tokio::join!(own.list(("a", "b")), time.advance(Duration::from_secs(60)));
        assert_eq!(
            late,
            Err(ProviderError::Unanswered("the provider did not answer within 60 s".to_owned()))
        );

        let elsewhere = ProviderSpec { region: "us".to_owned(), ..spec("custom", "", "") };
        let refused = build(&elsewhere, &context).err().unwrap().to_string();
        assert_eq!(refused, r#"provider "p": there are no racks in us"#);
    }
}
