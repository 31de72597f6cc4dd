use std::{sync::Arc, time::Duration};

use navarch_api::CertificateProblems;
use navarch_cluster::Replica;
use navarch_config::ReplicaConfig;
use navarch_connect::listener::{PublicCertificate, TlsError};
use navarch_host::{Clock, Spawner};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// The interval between checks for changed certificate files.
const RELOAD_INTERVAL: Duration = Duration::from_secs(10);

/// The longest wait for a read. After about twice this time, another thread tries.
const LONGEST_READ: Duration = Duration::from_secs(320);

/// Reloads the TLS certificates of the API port and the peer port while they are serving.
#[derive(Clone, Default)]
pub(super) struct Certificates {
    /// The API port's certificate, if TLS is enabled.
    pub(super) public: Option<Arc<PublicCertificate>>,
    /// Errors from reloading changed files.
    pub(super) problems: CertificateProblems,
}

impl Certificates {
    /// Loads the API port's certificate. The Raft replica loads the peer certificate itself.
    pub(super) fn load(replica: &ReplicaConfig) -> Result<Self, TlsError> {
        let files = replica.public_tls.as_ref();
        let public = files.map(|files| PublicCertificate::load(&files.cert, &files.key));
        Ok(Self { public: public.transpose()?.map(Arc::new), ..Self::default() })
    }

    /// Reloads changed certificate files periodically and on `reload`, until `stop` is canceled.
    /// Invalid files are reported, and the previous certificate stays in use.
    pub(super) async fn follow(
        self,
        replica: Replica,
        timers: Clock,
        spawner: Arc<dyn Spawner>,
        reload: Arc<Notify>,
        stop: CancellationToken,
    ) {
        let follow = async {
            loop {
                let _ = timers.timeout(RELOAD_INTERVAL, reload.notified()).await;
                if let Some(public) = self.public.clone() {
                    let read = move || public.reload().map_err(|error| error.to_string());
                    self.reload(("server.tls", "api"), read, &*spawner, &timers).await;
                }
                let replica = replica.clone();
                let read = move || replica.reload_tls().map_err(|error| error.to_string());
                self.reload(("cluster.tls", "peer"), read, &*spawner, &timers).await;
            }
        };
        stop.run_until_cancelled(follow).await;
    }

    /// Reads files on a thread of their own, because a read from a hung mount never ends.
    async fn reload(
        &self,
        (key, port): (&'static str, &'static str),
        read: impl FnOnce() -> Result<bool, String> + Send + 'static,
        spawner: &(dyn Spawner + 'static),
        timers: &Clock,
    ) {
        let problems = self.problems.clone();
        let read = move || read().inspect(|_| problems.read_expiries_again(port));
        let mut read = match spawner.on_thread("certificates", read) {
            Ok(read) => read,
            Err(error) => return self.note(key, Err(format!("cannot start a thread: {error}"))),
        };
        let mut patience = RELOAD_INTERVAL;
        while patience <= LONGEST_READ {
            if let Ok(result) = timers.timeout(patience, &mut read).await {
                return self.note(key, result.unwrap_or(Err("the read panicked".to_owned())));
            }
            self.note(key, Err("a read of the files does not end; check their mount".to_owned()));
            patience *= 2;
        }
    }

    fn note(&self, key: &'static str, reloaded: Result<bool, String>) {
        if reloaded == Ok(true) {
            tracing::info!("{key}: the certificate files changed and were reloaded");
        }
        if let Some(message) = self.problems.set(key, reloaded.err()) {
            tracing::warn!("{message}");
        }
    }
}
