use std::{
    fs::File,
    io::{self, BufRead, Read},
    path::Path,
};

use encoding_rs::UTF_8;

use crate::plain_text;

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;

/// A size limit for reading a file that a user names, which may be huge or endless.
///
/// Input above the limit is an error of the kind [`io::ErrorKind::FileTooLarge`], whose message has
/// the limit and the remedy. As with any other I/O error, the caller adds the file's name.
#[derive(Clone, Copy, Debug)]
pub struct FileLimit {
    bytes: u64,
    remedy: &'static str,
}

impl FileLimit {
    /// The limit for certificates, keys, credentials and every other file without its own limit.
    pub const DEFAULT: Self = Self::mib(16, "check that the path names the right file");

    /// Returns a limit in bytes. `remedy` says what to do about a larger file.
    pub const fn bytes(bytes: u64, remedy: &'static str) -> Self {
        Self { bytes, remedy }
    }

    /// Returns a limit in MiB. `remedy` says what to do about a larger file.
    pub const fn mib(mib: u64, remedy: &'static str) -> Self {
        Self::bytes(mib * MIB, remedy)
    }

    /// Reads a whole file, which may be a pipe or a device.
    ///
    /// # Errors
    ///
    /// Fails if the file is unreadable or exceeds the limit.
    pub fn read(self, path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
        self.read_from(self.open(path.as_ref())?)
    }

    /// Reads a whole file as text, with LF line ends and without a byte order mark. The mark may
    /// announce UTF-16, which a redirection in Windows PowerShell writes.
    ///
    /// # Errors
    ///
    /// Fails if the file is unreadable, exceeds the limit, or is not text.
    pub fn read_text(self, path: impl AsRef<Path>) -> io::Result<String> {
        let bytes = self.read(path)?;
        let (text, _, is_malformed) = UTF_8.decode(&bytes);
        if is_malformed {
            let message = "the file is not UTF-8 text; save it as UTF-8";
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        }
        Ok(plain_text(&text))
    }

    /// Like [`FileLimit::read_text`], but replaces invalid bytes. Use it for another program's file.
    ///
    /// # Errors
    ///
    /// Fails if the file is unreadable or exceeds the limit.
    pub fn read_lossy_text(self, path: impl AsRef<Path>) -> io::Result<String> {
        self.read_lossy_text_from(self.open(path.as_ref())?)
    }

    /// Like [`FileLimit::read_lossy_text`], for a stream such as standard input.
    ///
    /// # Errors
    ///
    /// Fails if the stream is unreadable or exceeds the limit.
    pub fn read_lossy_text_from(self, source: impl Read) -> io::Result<String> {
        Ok(plain_text(&UTF_8.decode(&self.read_from(source)?).0))
    }

    /// Reads a stream, such as standard input, to its end.
    ///
    /// # Errors
    ///
    /// Fails if the stream is unreadable or exceeds the limit.
    pub fn read_from(self, source: impl Read) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::with_capacity(64);
        let size = source.take(self.bytes.saturating_add(1)).read_to_end(&mut bytes)?;
        if size as u64 > self.bytes { Err(self.exceeded("the file")) } else { Ok(bytes) }
    }

    /// Reads the next line of a file of any size, including its newline. Returns an empty line at
    /// the end of the file.
    ///
    /// # Errors
    ///
    /// Fails if the file is unreadable or the line exceeds the limit.
    pub fn next_line(self, source: impl BufRead) -> io::Result<Vec<u8>> {
        let mut line = Vec::new();
        let size = source.take(self.bytes.saturating_add(1)).read_until(b'\n', &mut line)?;
        if size as u64 > self.bytes { Err(self.exceeded("a line")) } else { Ok(line) }
    }

    fn open(self, path: &Path) -> io::Result<File> {
        let file = File::open(path)?;
        if file.metadata().is_ok_and(|found| found.is_file() && found.len() > self.bytes) {
            return Err(self.exceeded("the file"));
        }
        Ok(file)
    }

    fn exceeded(self, what: &str) -> io::Error {
        let limit = match self.bytes {
            bytes if bytes.is_multiple_of(MIB) => format!("{} MiB", bytes / MIB),
            bytes if bytes.is_multiple_of(KIB) => format!("{} KiB", bytes / KIB),
            bytes => format!("{bytes} bytes"),
        };
        let message = format!("{what} is larger than {limit}; {}", self.remedy);
        io::Error::new(io::ErrorKind::FileTooLarge, message)
    }
}

#[cfg(test)]
mod tests {
    use std::{io::Write as _, os::fd::AsRawFd as _};

    use super::*;

    const THREE: FileLimit = FileLimit::bytes(3, "shorten it");

    #[test]
    fn input_is_accepted_up_to_the_limit_and_refused_with_the_limit_and_remedy_above_it() {
        assert_eq!(THREE.read_from(&b"abc"[..]).unwrap(), b"abc");
        let error = THREE.read_from(&b"abcd"[..]).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::FileTooLarge);
        assert_eq!(error.to_string(), "the file is larger than 3 bytes; shorten it");
    }

    #[test]
    fn pipe_is_read_and_endless_device_is_refused() {
        let (reader, mut writer) = io::pipe().unwrap();
        writer.write_all(b"abc").unwrap();
        drop(writer);
        assert_eq!(THREE.read_text(format!("/dev/fd/{}", reader.as_raw_fd())).unwrap(), "abc");
        let error = FileLimit::mib(1, "stop").read("/dev/zero").unwrap_err();
        assert_eq!(error.to_string(), "the file is larger than 1 MiB; stop");
    }

    #[test]
    fn byte_order_mark_selects_the_encoding_and_only_the_lossy_read_accepts_invalid_bytes() {
        let rows: [(&[u8], &str); 4] = [
            (b"\xef\xbb\xbfa\r\n", "a\n"),
            (b"\xff\xfea\0\r\0\n\0", "a\n"),
            (b"\xfe\xff\0a\0\n", "a\n"),
            (b"a\xe4\n", "a\u{fffd}\n"),
        ];
        for (bytes, expected) in rows {
            let (reader, mut writer) = io::pipe().unwrap();
            writer.write_all(bytes).unwrap();
            drop(writer);
            let strict = FileLimit::DEFAULT.read_text(format!("/dev/fd/{}", reader.as_raw_fd()));
            assert_eq!(strict.ok().as_deref(), expected.is_ascii().then_some(expected));
            assert_eq!(FileLimit::DEFAULT.read_lossy_text_from(bytes).unwrap(), expected);
        }
    }

    #[test]
    fn line_limit_applies_to_each_line_and_not_to_the_file() {
        let mut source = &b"ab\ncd\nlong\n"[..];
        assert_eq!(THREE.next_line(&mut source).unwrap(), b"ab\n");
        assert_eq!(THREE.next_line(&mut source).unwrap(), b"cd\n");
        let error = THREE.next_line(&mut source).unwrap_err();
        assert_eq!(error.to_string(), "a line is larger than 3 bytes; shorten it");
        assert!(THREE.next_line(io::empty()).unwrap().is_empty());
    }
}
