use std::{fs::File, io, path::Path};

const MAX_MIB: u64 = 16;

/// Reads a credentials file, up to the size limit. Errors do not include the path.
pub(crate) fn read(path: &Path) -> io::Result<String> {
    let bytes = navarch_host::read_at_most(File::open(path)?, MAX_MIB << 20)?.ok_or_else(|| {
        io::Error::other(format!(
            "the file is larger than {MAX_MIB} MiB; check that it is a credentials file"
        ))
    })?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
