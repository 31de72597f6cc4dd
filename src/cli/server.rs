use std::path::PathBuf;

use clap::Args;
use navarch_server::Options;
use rustix::{fs::Mode, process::umask};

use super::{
    apply,
    failure::Failure,
    invocation::Invocation,
    signals::{self, ParentArguments},
};

/// `navarch server --config FILE`
#[derive(Clone, Debug, Args)]
pub(crate) struct ServerArguments {
    /// The configuration file
    #[arg(short, long, value_name = "FILE")]
    config: PathBuf,
    /// Where this replica keeps its log and snapshots [default: cluster.data_dir of the file]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Form a new group: on one replica, at its first start
    #[arg(long)]
    bootstrap: bool,
    #[command(flatten)]
    parent: ParentArguments,
}

impl ServerArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        // Huge pages round the heap of each thread up, which costs an idle replica 50 MB. The allocator's own switch overrides this.
        if std::env::var_os("MIMALLOC_ALLOW_THP").is_none()
            && let Err(error) = rustix::thread::disable_transparent_huge_pages(true)
        {
            tracing::debug!(%error, "transparent huge pages stay on");
        }
        let mut options = Options::load(&self.config).map_err(Failure::wrong_file)?;
        apply::warn(&options.config);
        // The library that keeps the log creates files of its own.
        umask(Mode::RWXG | Mode::RWXO);
        let stop = signals::stop_on_signal(&invocation.spawner)?;
        self.parent.watch(&stop, invocation)?;
        options.data_dir = self.data_dir;
        options.bootstrap = self.bootstrap;
        navarch_server::run(options, stop)
            .await
            .map_err(|error| Failure::refused(format!("this replica cannot go on: {error}")))
    }
}
