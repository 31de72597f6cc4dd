use std::{
    collections::{BTreeMap, HashMap, HashSet},
    fs::{self, File, OpenOptions},
    io,
    os::unix::fs::{FileExt as _, MetadataExt as _},
    path::{Path, PathBuf},
};

use navarch_host::SharedRng;
use serde::Serialize;

use super::{Counter, FaultControls, Journal, JournalEntry, Operation, UnsyncedWrites};

/// The effect of a simulated power loss on one replica's files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Damage {
    /// The number of writes and truncations that were not synced.
    pub unsynced: usize,
    /// The number of unsynced writes and truncations that were lost completely.
    pub lost: usize,
    /// The number of unsynced writes that were partially lost.
    pub torn: usize,
    /// The number of directory entry changes whose directory was not synced.
    pub unsynced_names: usize,
    /// The number of unsynced directory entry changes that were rolled back.
    pub lost_names: usize,
}

/// Simulates power loss by rolling back unsynced changes in the files of a killed replica.
pub struct PowerCut<'a> {
    controls: &'a FaultControls,
    rng: &'a SharedRng,
    survivors: UnsyncedWrites,
    files: HashMap<u64, File>,
    damage: Damage,
}

/// A write that was rolled back, with the data that it had written.
struct Undone {
    inode: u64,
    offset: u64,
    new: Vec<u8>,
}

impl<'a> PowerCut<'a> {
    /// Rolls the replica's files back to their synced state, then reapplies the unsynced changes
    /// that `survivors` selects. The result counts as synced.
    ///
    /// # Errors
    ///
    /// Fails if the shim's journal is incomplete or a file cannot be changed.
    pub fn make(
        controls: &'a FaultControls,
        rng: &'a SharedRng,
        survivors: UnsyncedWrites,
    ) -> io::Result<Damage> {
        let unrecorded = controls.count(Counter::Unrecorded)?;
        if unrecorded > 0 || controls.count(Counter::Attached)? == 0 {
            let problem = format!(
                "the disk fault injection library was not loaded, or missed {unrecorded} \
                 operations"
            );
            return Err(io::Error::other(problem));
        }
        let journal = Journal::read(controls)?;
        let mut files = HashMap::new();
        for folder in [controls.data_dir(), &controls.kept()] {
            open_all(folder, &mut files)?;
        }
        let mut cut = Self { controls, rng, survivors, files, damage: Damage::default() };
        let lost: Vec<_> =
            journal.with_durability().into_iter().filter(|(_, durable)| !durable).collect();
        let lost: Vec<&JournalEntry> = lost.into_iter().map(|(entry, _)| entry).collect();
        let gone = cut.lost_entry_changes(&lost);
        let undone = cut.undo(&lost, &gone)?;
        cut.reapply_survivors(&undone)?;
        let damage = cut.damage;
        controls.forget()?;
        Ok(damage)
    }

    /// Chooses which unsynced directory changes, such as file creations and renames, the power loss
    /// rolls back. Returns their indices in `lost`.
    fn lost_entry_changes(&mut self, lost: &[&JournalEntry]) -> HashSet<usize> {
        let mut by_folder: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
        for (index, entry) in lost.iter().enumerate().filter(|(_, entry)| entry.is_entry_change()) {
            by_folder.entry(entry.inode).or_default().push(index);
        }
        let mut gone = HashSet::new();
        for indices in by_folder.values() {
            let kept = self.survivors.names(self.rng, indices.len());
            self.damage.unsynced_names += indices.len();
            self.damage.lost_names += indices.len() - kept;
            gone.extend(indices.iter().skip(kept));
        }
        gone
    }

    /// Undoes the unsynced operations in reverse order.
    fn undo(&mut self, lost: &[&JournalEntry], gone: &HashSet<usize>) -> io::Result<Vec<Undone>> {
        let mut undone = Vec::new();
        for (index, entry) in lost.iter().enumerate().rev() {
            match &entry.operation {
                Operation::SyncBegins { .. } | Operation::SyncEnds { .. } => {}
                Operation::Write { offset, old_size, old } => {
                    self.damage.unsynced += 1;
                    if let Some(file) = self.files.get(&entry.inode) {
                        undone.push(undo_write(file, entry.inode, *offset, *old_size, old)?);
                    }
                }
                Operation::Truncate { length, old_size, old } => {
                    self.damage.unsynced += 1;
                    self.damage.lost += 1;
                    if let Some(file) = self.files.get(&entry.inode) {
                        file.set_len(*old_size)?;
                        file.write_all_at(old, *length)?;
                    }
                }
                Operation::Create { .. }
                | Operation::Rename { .. }
                | Operation::Unlink { .. }
                | Operation::MakeDirectory { .. }
                | Operation::RemoveDirectory { .. } => {
                    if gone.contains(&index) {
                        self.undo_entry_change(&entry.operation)?;
                    }
                }
            }
        }
        undone.reverse();
        Ok(undone)
    }

    fn undo_entry_change(&self, operation: &Operation) -> io::Result<()> {
        let kept = |number: &u64| self.controls.kept().join(number.to_string());
        match operation {
            Operation::Create { path } => unless_missing(fs::remove_file(path)),
            Operation::Rename { from, to, kept: number } => {
                unless_missing(fs::rename(to, from))?;
                number.as_ref().map_or(Ok(()), |number| fs::rename(kept(number), to))
            }
            Operation::Unlink { path, kept: number } => {
                number.as_ref().map_or(Ok(()), |number| fs::rename(kept(number), path))
            }
            // Undoing the creation of a directory also removes its contents, which would be
            // unreachable after a real power loss.
            Operation::MakeDirectory { path } => unless_missing(fs::remove_dir_all(path)),
            Operation::RemoveDirectory { path } => fs::create_dir_all(path),
            Operation::Write { .. }
            | Operation::Truncate { .. }
            | Operation::SyncBegins { .. }
            | Operation::SyncEnds { .. } => Ok(()),
        }
    }

    /// Reapplies the parts of the rolled-back writes that are chosen to survive the power loss, in
    /// their original order.
    fn reapply_survivors(&mut self, undone: &[Undone]) -> io::Result<()> {
        for Undone { inode, offset, new } in undone {
            let length = u64::try_from(new.len()).unwrap_or(u64::MAX);
            let parts = self.survivors.parts(self.rng, *offset, length);
            let surviving: u64 = parts.iter().map(|(from, to)| to - from).sum();
            self.damage.lost += usize::from(surviving == 0);
            self.damage.torn += usize::from(surviving > 0 && surviving < length);
            let Some(file) = self.files.get(inode) else { continue };
            for (from, to) in parts {
                let index = |at: u64| usize::try_from(at - offset).unwrap_or(usize::MAX);
                if let Some(part) = new.get(index(from)..index(to)) {
                    file.write_all_at(part, from)?;
                }
            }
        }
        Ok(())
    }
}

/// Undoes one write and returns its data. All later writes must already be undone.
fn undo_write(
    file: &File,
    inode: u64,
    offset: u64,
    old_size: u64,
    old: &[u8],
) -> io::Result<Undone> {
    let size = file.metadata()?.len();
    // The write's length was not recorded. It is derived from the bytes that the write replaced,
    // plus any that it appended.
    let replaced = offset + u64::try_from(old.len()).unwrap_or(u64::MAX);
    let end = if size > old_size { size } else { replaced };
    let mut new = vec![0; usize::try_from(end.saturating_sub(offset)).unwrap_or(0)];
    file.read_exact_at(&mut new, offset)?;
    file.write_all_at(old, offset)?;
    file.set_len(old_size)?;
    Ok(Undone { inode, offset, new })
}

/// Opens every file under `folder` and adds it to `files`, keyed by inode.
fn open_all(folder: &Path, files: &mut HashMap<u64, File>) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let path: PathBuf = entry?.path();
        let status = fs::symlink_metadata(&path)?;
        if status.is_dir() {
            open_all(&path, files)?;
        } else if status.is_file() {
            files.insert(status.ino(), OpenOptions::new().read(true).write(true).open(&path)?);
        }
    }
    Ok(())
}

/// Ignores `NotFound`, because the replica may have been killed after an operation was recorded but
/// before it ran.
fn unless_missing(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}
