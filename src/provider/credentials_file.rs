use std::{
    fs::File,
    io::{self, Read as _},
    path::Path,
};

const MAX_MIB: u64 = 16;

/// Returns the file's text. An error does not name the file.
pub(crate) fn read(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    File::open(path)?.take((MAX_MIB << 20) + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_MIB << 20 {
        return Err(io::Error::other(format!(
            "it is larger than {MAX_MIB} MiB; check that it is a credentials file"
        )));
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
