//! `navarch chart-secrets`, which a hook of the Helm chart runs. A template cannot do this: under
//! `helm template` it sees no existing Secret, and would generate new keys every time.

use std::{error::Error, fs, path::PathBuf, sync::Arc};

use clap::Args;
use navarch_host::{Environment, FileLimit};
use navarch_outbound::kubernetes::{Access, SecretData, Secrets};
use navarch_provider::join_key::{self, JoinKey};

use crate::{failure::Failure, invocation::Invocation, output::message};

const AGENT_TOKEN: &str = "NAVARCH_AGENT_TOKEN";

/// `navarch chart-secrets`
#[derive(Clone, Debug, Args)]
pub(crate) struct ChartSecretsArguments {
    /// Secret with the replicas' certificates
    #[arg(long, value_name = "NAME")]
    tls: String,
    /// Secret with the replicas' tokens
    #[arg(long, value_name = "NAME")]
    tokens: String,
    /// Secret with the agents' token and CA
    #[arg(long, value_name = "NAME")]
    agent: String,
    /// Secret whose ca.crt the agents trust, instead of the replicas' CA
    #[arg(long, value_name = "NAME")]
    public: Option<String>,
    /// Which of the first three Secrets to create if they are missing
    #[arg(long, value_delimiter = ',', required = true, value_name = "NAME,...")]
    create: Vec<String>,
    /// Host names of all present and future replicas
    #[arg(long, value_delimiter = ',', required = true, value_name = "HOST,...")]
    hosts: Vec<String>,
    /// Path to a kubeconfig [default: the Pod's service account]
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
}

impl ChartSecretsArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let environment: Environment = Arc::new(|name| std::env::var(name).ok());
        let access = match &self.kubeconfig {
            Some(path) => Access::of_file(path, ""),
            None => Access::of_pod(&environment),
        };
        let secrets = access.and_then(|access| Secrets::new(access, invocation.clock.clone()));
        let secrets = secrets.map_err(Failure::usage)?;
        let tls = certificates(&self.hosts)
            .map_err(|error| Failure::refused(format!("cannot create certificates: {error}")))?;
        let token =
            |key: &str| (key.to_owned(), hex::encode(rand::random::<[u8; 32]>()).into_bytes());
        let tokens = SecretData::from(["NAVARCH_AUTH_TOKEN", AGENT_TOKEN].map(token));
        for (name, data) in [(&self.tls, &tls), (&self.tokens, &tokens)] {
            if self.create.contains(name) {
                create_if_missing(&secrets, name, data).await?;
            }
        }
        if self.create.contains(&self.agent) {
            self.create_for_agents(&secrets).await?;
        }
        invocation.printer.line(&format!("these Secrets exist: {}", self.create.join(", ")))
    }

    /// Copies what agents need into a Secret of their own, because every GPU node can read it.
    async fn create_for_agents(&self, secrets: &Secrets) -> Result<(), Failure> {
        let ca = self.public.as_ref().map_or((&self.tls, "ca.pem"), |name| (name, "ca.crt"));
        let data = SecretData::from([
            ("ca.pem".to_owned(), value(secrets, ca.0, ca.1).await?),
            (AGENT_TOKEN.to_owned(), value(secrets, &self.tokens, AGENT_TOKEN).await?),
        ]);
        let agent = &self.agent;
        create_if_missing(secrets, agent, &data).await?;
        for (key, expected) in &data {
            if value(secrets, agent, key).await? != *expected {
                return Err(Failure::usage(format!(
                    "{key} in Secret {agent} differs from that of the replicas; delete that Secret \
                     to have it created again, or name it in agent.existingSecret to keep it"
                )));
            }
        }
        Ok(())
    }
}

async fn create_if_missing(
    secrets: &Secrets,
    name: &str,
    data: &SecretData,
) -> Result<(), Failure> {
    if secrets.get(name).await.map_err(Failure::refused)?.is_none() {
        secrets.create(name, data).await.map_err(Failure::refused)?;
        message(&format!("created Secret {name}"));
    }
    Ok(())
}

async fn value(secrets: &Secrets, name: &str, key: &str) -> Result<Vec<u8>, Failure> {
    let data = secrets.get(name).await.map_err(Failure::refused)?;
    data.and_then(|mut data| data.remove(key)).ok_or_else(|| {
        Failure::refused(format!(
            "the agents need the key {key} of Secret {name}; create it, or set agent.existingSecret"
        ))
    })
}

/// Returns the files of `navarch tls init`. The CA's key is discarded.
fn certificates(hosts: &[String]) -> Result<SecretData, Box<dyn Error>> {
    let folder = tempfile::tempdir()?;
    navarch_cluster::init_tls(folder.path(), hosts)?;
    JoinKey::make(&folder.path().join(join_key::FILE))?;
    fs::remove_file(folder.path().join("ca-key.pem"))?;
    let mut data = SecretData::new();
    for file in fs::read_dir(folder.path())? {
        let file = file?;
        let name = file.file_name().to_string_lossy().into_owned();
        data.insert(name, FileLimit::DEFAULT.read(file.path())?);
    }
    Ok(data)
}
