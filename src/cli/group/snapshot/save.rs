use std::{
    io,
    path::{Path, PathBuf},
};

use clap::Args;
use navarch_client::CallOptions;
use navarch_proto::api;
use navarch_store::{
    backup::{FileError, PartialFile},
    read_saved,
};

use super::{file::unusable, from_directory, summary::Summary};
use crate::{blocking::blocking, failure::Failure, invocation::Invocation, output::message};

const WHAT: &str = "save a snapshot";
/// File mode of a saved snapshot. The user's umask determines the effective permissions.
const MODE: u32 = 0o666;

/// `navarch snapshot save FILE`
#[derive(Clone, Debug, Args)]
pub(crate) struct SaveArguments {
    /// Path of the file to write
    file: PathBuf,
    /// Overwrite the file if it exists
    #[arg(long)]
    force: bool,
    /// Save the responding replica's local state, which may be out of date; works without a leader
    #[arg(long)]
    stale: bool,
    /// Read the data directory of a stopped replica instead of calling a group; nothing in the
    /// directory is changed
    #[arg(long, value_name = "DIR", conflicts_with = "stale")]
    data_dir: Option<PathBuf>,
    /// With --data-dir, leave out the log entries after this index
    #[arg(long, value_name = "INDEX", requires = "data_dir")]
    until_index: Option<u64>,
}

impl SaveArguments {
    pub(super) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        self.check_absent()?;
        let mut temporary = PartialFile::create(self.temporary(), MODE).map_err(refused)?;
        let export = match &self.data_dir {
            Some(directory) => {
                Some(from_directory::write(directory, self.until_index, temporary.path()).await?)
            }
            None => self.receive(&mut temporary, invocation).await.map(|()| None)?,
        };
        temporary.sync().map_err(refused)?;
        // The whole file is read back and verified before it gets its final name.
        let path = temporary.path().to_owned();
        let summary = blocking(move || {
            let (saved, fleet) = read_saved(&path).map_err(|error| unusable(&error))?;
            Ok(Summary::of(saved.info(), &fleet))
        });
        let summary = summary.await?;
        let target = &self.file;
        let named = if self.force { temporary.rename(target) } else { temporary.link(target) };
        named.map_err(|error| match error.source.kind() {
            io::ErrorKind::AlreadyExists => exists(target),
            _ => refused(error),
        })?;
        let file = self.file.display().to_string();
        let mut value = summary.value()?;
        value["file"] = file.clone().into();
        if let Some(export) = export {
            value["committed_index"] = export.committed.into();
            value["last_log_index"] = export.log_end.into();
            from_directory::notes(export).iter().for_each(|note| message(note));
        }
        let text = format!("saved {file}: {}", summary.line());
        invocation.printer.result(&text, &file, &value)
    }

    pub(super) fn is_offline(&self) -> bool {
        self.data_dir.is_some()
    }

    fn check_absent(&self) -> Result<(), Failure> {
        if self.force || !self.file.exists() { Ok(()) } else { Err(exists(&self.file)) }
    }

    /// Returns a temporary path in the same directory as the target file.
    fn temporary(&self) -> PathBuf {
        let mut name = self.file.file_name().unwrap_or_default().to_owned();
        name.push(format!(".{}.tmp", std::process::id()));
        self.file.with_file_name(name)
    }

    async fn receive(
        &self,
        temporary: &mut PartialFile,
        invocation: &Invocation,
    ) -> Result<(), Failure> {
        let options = CallOptions { stale: self.stale, ..invocation.call_options() };
        let client = invocation.client()?;
        let opened = client.save_snapshot(api::SaveSnapshotRequest {}, &options).await;
        let mut chunks = opened.map_err(|error| Failure::from_call(WHAT, &error))?;
        loop {
            let chunk = invocation.clock.timeout(options.timeout, chunks.message()).await;
            let silent = |_| {
                let timeout = options.timeout;
                Failure::refused(format!("cannot {WHAT}: no data received for {timeout:?}"))
            };
            match chunk.map_err(silent)? {
                Ok(Some(chunk)) => temporary.write(&chunk.data).map_err(refused)?,
                Ok(None) => return Ok(()),
                Err(status) => return Err(Failure::from_status(WHAT, &status)),
            }
        }
    }
}

fn exists(path: &Path) -> Failure {
    let message = format!("{} already exists; nothing was saved", path.display());
    Failure::refused(message).help("choose another name, or overwrite the file with --force")
}

fn refused(error: FileError) -> Failure {
    Failure::refused(error.to_string())
}
