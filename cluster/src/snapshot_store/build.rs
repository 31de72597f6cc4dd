use std::{
    fs::File,
    io::{self, BufWriter, Write},
    os::unix::fs::FileExt as _,
    path::Path,
};

use super::header::Header;
use crate::{
    directory::create_file, error::StoreError, state_machine::StateSnapshot, types::SnapshotMeta,
};

/// zstd's fastest regular level, because building a snapshot competes with writes for CPU.
const COMPRESSION_LEVEL: i32 = 1;
/// The snapshot file is synced after this many bytes, so that the final sync is short and log syncs
/// never wait for a whole snapshot.
const SYNC_EVERY_BYTES: u64 = 4 * 1024 * 1024;
const BUFFER_BYTES: usize = 256 * 1024;

/// Writes a snapshot file to `path` and syncs it. The directory entry is not synced.
pub(crate) fn write_snapshot(
    path: &Path,
    meta: SnapshotMeta,
    cluster_id: String,
    image: &dyn StateSnapshot,
) -> Result<(), StoreError> {
    let mut header = Header::open(meta, cluster_id, image.feature_level());
    let file = create_file(path).map_err(StoreError::io("create", path))?;
    let head = header.encode();
    let written = write_body(&file, &head, image).map_err(StoreError::io("write", path))?;
    (header.body_bytes, header.body_hash) = written;
    file.write_all_at(&header.encode(), 0)
        .and_then(|()| file.sync_all())
        .map_err(StoreError::io("write", path))
}

fn write_body(file: &File, head: &[u8], image: &dyn StateSnapshot) -> io::Result<(u64, [u8; 32])> {
    let mut out = BodyWriter { file, hasher: blake3::Hasher::new(), bytes: 0, unsynced: 0 };
    // This header is a placeholder until the body's size and hash are known.
    out.file.write_all(head)?;
    let mut encoder = zstd::Encoder::new(&mut out, COMPRESSION_LEVEL)?;
    {
        let mut buffered = BufWriter::with_capacity(BUFFER_BYTES, &mut encoder);
        image.write_to(&mut buffered)?;
        buffered.flush()?;
    }
    encoder.finish()?;
    Ok((out.bytes, *out.hasher.finalize().as_bytes()))
}

struct BodyWriter<'a> {
    file: &'a File,
    hasher: blake3::Hasher,
    bytes: u64,
    unsynced: u64,
}

impl Write for BodyWriter<'_> {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        let count = self.file.write(buffer)?;
        self.hasher.update(&buffer[..count]);
        self.bytes += count as u64;
        self.unsynced += count as u64;
        if self.unsynced >= SYNC_EVERY_BYTES {
            self.file.sync_data()?;
            self.unsynced = 0;
        }
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
