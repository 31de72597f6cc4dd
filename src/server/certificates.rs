use std::{sync::Arc, time::Duration};

use navarch_api::CertificateProblems;
use navarch_cluster::Replica;
use navarch_config::ReplicaConfig;
use navarch_connect::listener::{PublicCertificate, TlsError};
use navarch_host::Clock;
use tokio_util::sync::CancellationToken;

/// Between two looks at the files.
const EVERY: Duration = Duration::from_secs(10);

/// The certificates of both ports, which may change while they are open.
#[derive(Clone, Default)]
pub(super) struct Certificates {
    /// That of the public port.
    pub(super) public: Option<Arc<PublicCertificate>>,
    /// What is wrong with changed files.
    pub(super) problems: CertificateProblems,
}

impl Certificates {
    /// Reads that of the public port; the replica underneath has read the other.
    pub(super) fn load(replica: &ReplicaConfig) -> Result<Self, TlsError> {
        let files = replica.public_tls.as_ref();
        let public = files.map(|files| PublicCertificate::load(&files.cert, &files.key));
        Ok(Self { public: public.transpose()?.map(Arc::new), ..Self::default() })
    }

    /// Reads changed files until `stop`. Broken ones are told of, and those before stay in use.
    pub(super) async fn follow(self, replica: Replica, timers: Clock, stop: CancellationToken) {
        let follow = async {
            loop {
                timers.sleep(EVERY).await;
                if let Some(public) = &self.public {
                    self.note("server.tls", public.reload().map_err(|error| error.to_string()));
                }
                self.note("cluster.tls", replica.reload_tls().map_err(|error| error.to_string()));
            }
        };
        stop.run_until_cancelled(follow).await;
    }

    fn note(&self, key: &'static str, reloaded: Result<bool, String>) {
        if reloaded == Ok(true) {
            tracing::info!("{key}: the changed certificate is in use");
        }
        if let Some(news) = self.problems.set(key, reloaded.err()) {
            tracing::warn!("{news}");
        }
    }
}
