use std::path::PathBuf;

use clap::Args;
use navarch_server::{Options, Server, ServerError};
use rustix::{fs::Mode, process::umask};

use super::{
    config::apply,
    failure::Failure,
    invocation::Invocation,
    signals::{self, ParentArguments},
};

/// `navarch server --config FILE`
#[derive(Clone, Debug, Args)]
pub(crate) struct ServerArguments {
    /// Path to the configuration file
    #[arg(short, long, value_name = "FILE")]
    config: PathBuf,
    /// Directory for this replica's Raft log and snapshots [default: cluster.data_dir in the
    /// configuration]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Create a new replica group; use on one replica, at its first start
    #[arg(long)]
    bootstrap: bool,
    #[command(flatten)]
    parent: ParentArguments,
}

impl ServerArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let mut hangups = signals::survive_hangups()?;
        // Transparent huge pages are disabled, because they round up each thread's heap, which
        // costs an idle replica 50 MB. Setting `MIMALLOC_ALLOW_THP` overrides this.
        if std::env::var_os("MIMALLOC_ALLOW_THP").is_none()
            && let Err(error) = rustix::thread::disable_transparent_huge_pages(true)
        {
            tracing::debug!(%error, "cannot disable transparent huge pages");
        }
        let mut options = Options::load(&self.config).map_err(Failure::invalid_file)?;
        apply::warn(&options.config);
        // The log storage library creates files itself, so the umask is needed to keep them
        // private.
        umask(Mode::RWXG | Mode::RWXO);
        let stop = signals::stop_on_signal(&invocation.spawner)?;
        self.parent.watch(&stop, invocation)?;
        options.data_dir = self.data_dir;
        options.bootstrap = self.bootstrap;
        let failed = |error| match error {
            ServerError::Access(_) => Failure::usage(format!("this replica cannot start: {error}")),
            _ => Failure::refused(format!("this replica cannot continue: {error}")),
        };
        let starting = signals::limit_start(&stop, invocation);
        let server = Server::start(options).await.map_err(failed)?;
        drop(starting);
        let reloader = server.reloader();
        invocation.spawner.spawn("hangups", async move {
            while hangups.recv().await.is_some() {
                tracing::info!("SIGHUP: reloading the certificates; other changes need a restart");
                reloader.notify_one();
            }
        });
        server.serve(stop).await.map_err(failed)
    }
}
