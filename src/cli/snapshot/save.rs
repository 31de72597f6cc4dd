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

use super::{
    file::{blocking, unusable},
    summary::Summary,
};
use crate::{failure::Failure, invocation::Invocation};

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
}

impl SaveArguments {
    pub(super) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        self.check_absent()?;
        let mut temporary = PartialFile::create(self.temporary(), MODE).map_err(refused)?;
        self.receive(&mut temporary, invocation).await?;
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
        let text = format!("saved {file}: {}", summary.line());
        invocation.printer.result(&text, &file, &value)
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
