use std::{
    fs::File,
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use clap::Args;
use navarch_client::CallOptions;
use navarch_cluster::OfflineExport;
use navarch_proto::api;
use navarch_store::backup::{FileError, PartialFile};

use super::{
    destination::{Destination, cannot_write, exists},
    file::{MemoryFile, read_as},
    from_directory,
    summary::Summary,
};
use crate::{blocking::blocking, failure::Failure, invocation::Invocation, output::message};

const WHAT: &str = "save a snapshot";
/// A snapshot has the fleet's whole configuration, with its user data and webhook URLs.
const MODE: u32 = 0o600;

/// What a snapshot contains.
struct Saved {
    summary: Summary,
    /// How the snapshot relates to the log, if it is from a data directory.
    export: Option<OfflineExport>,
}

/// `navarch snapshot save FILE`
#[derive(Clone, Debug, Args)]
pub(crate) struct SaveArguments {
    /// The file, pipe or device to write, or `-` for standard output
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
        let (path, force) = (self.file.clone(), self.force);
        let destination = blocking(move || Destination::open(&path, force)).await?;
        let is_stdout = matches!(destination, Destination::Stdout(_));
        let Saved { summary, export } = match destination {
            Destination::File(target) => self.save_file(&target, invocation).await?,
            Destination::Stream(stream) | Destination::Stdout(stream) => {
                self.save_stream(stream, invocation).await?
            }
        };
        let file = self.file.display().to_string();
        let mut value = summary.value()?;
        value["file"] = file.clone().into();
        if let Some(export) = export {
            value["committed_index"] = export.committed.into();
            value["last_log_index"] = export.log_end.into();
            from_directory::notes(export).iter().for_each(|note| message(note));
        }
        let text = format!("saved {file}: {}", summary.line());
        if is_stdout {
            message(&text);
            return Ok(());
        }
        invocation.printer.result(&text, &file, &value)
    }

    pub(super) fn is_offline(&self) -> bool {
        self.data_dir.is_some()
    }

    /// Gives the file its name only after it has been verified.
    async fn save_file(&self, target: &Path, invocation: &Invocation) -> Result<Saved, Failure> {
        let path = target.with_added_extension(format!("{}.tmp", std::process::id()));
        let temporary = PartialFile::create(path, MODE).map_err(refused)?;
        let saved = self.write(temporary.path(), invocation).await?;
        temporary.sync().map_err(refused)?;
        let named = if self.force { temporary.rename(target) } else { temporary.link(target) };
        named.map_err(|error| match error.source.kind() {
            io::ErrorKind::AlreadyExists => exists(target),
            _ => refused(error),
        })?;
        Ok(saved)
    }

    /// Writes nothing to `stream` until the whole snapshot has been verified.
    async fn save_stream(
        &self,
        mut stream: File,
        invocation: &Invocation,
    ) -> Result<Saved, Failure> {
        let no_room = |error| {
            Failure::refused(format!("cannot make a temporary copy of the snapshot: {error}"))
                .help("with --data-dir, set TMPDIR to a directory with room for a copy of the log")
        };
        // An export copies the log to a directory next to its output.
        let folder = self.is_offline().then(tempfile::tempdir).transpose().map_err(no_room)?;
        let memory = MemoryFile::new().map_err(no_room)?;
        let path =
            folder.as_ref().map_or_else(|| memory.path(), |folder| folder.path().join("snapshot"));
        let saved = self.write(&path, invocation).await?;
        let name = self.file.clone();
        blocking(move || {
            let copied = File::open(path).and_then(|mut file| io::copy(&mut file, &mut stream));
            copied.map_err(|error| cannot_write(&name, &error))
        })
        .await?;
        Ok(saved)
    }

    /// Writes the snapshot to the file at `path`, and verifies it.
    async fn write(&self, path: &Path, invocation: &Invocation) -> Result<Saved, Failure> {
        let export = match &self.data_dir {
            Some(directory) => {
                Some(from_directory::write(directory, self.until_index, path).await?)
            }
            None => self.receive(path, invocation).await.map(|()| None)?,
        };
        let (path, name) = (path.to_owned(), self.file.clone());
        let summary = blocking(move || {
            let (saved, fleet) = read_as(&path, &name)?;
            Ok(Summary::of(saved.info(), &fleet))
        });
        Ok(Saved { summary: summary.await?, export })
    }

    async fn receive(&self, path: &Path, invocation: &Invocation) -> Result<(), Failure> {
        let failed = |error| cannot_write(&self.file, &error);
        let mut file = File::options().write(true).open(path).map_err(failed)?;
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
                Ok(Some(chunk)) => file.write_all(&chunk.data).map_err(failed)?,
                Ok(None) => return Ok(()),
                Err(status) => return Err(Failure::from_status(WHAT, &status)),
            }
        }
    }
}

fn refused(error: FileError) -> Failure {
    Failure::refused(error.to_string())
}
