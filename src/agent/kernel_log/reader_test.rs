use std::io::Write as _;

use super::*;

fn append(path: &Path, text: &str) {
    let mut file = OpenOptions::new().append(true).create(true).open(path).unwrap();
    file.write_all(text.as_bytes()).unwrap();
}

fn all(reader: &mut Reader) -> Vec<String> {
    let mut texts = Vec::new();
    loop {
        let poll = reader.poll().unwrap();
        texts.extend(poll.lines.into_iter().map(|(_, line)| line.text));
        if !poll.more {
            return texts;
        }
    }
}

fn open(path: &Path, known: Option<&Position>) -> Reader {
    Reader::open(path, Path::new("/proc"), known).unwrap()
}

#[test]
fn endless_device_is_refused_as_a_kernel_log() {
    let error = Reader::open(Path::new("/dev/zero"), Path::new("/proc"), None).unwrap_err();
    assert!(error.to_string().contains("check --kmsg"), "{error}");
}

#[test]
fn kernel_log_reader_resumes_from_saved_position() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("kmsg");
    append(&path, "before\n");
    let mut reader = open(&path, None);
    assert_eq!(all(&mut reader), [""; 0]);
    append(&path, "one\ntw");
    assert_eq!(all(&mut reader), ["one"]);
    append(&path, "o\n");
    assert_eq!(all(&mut reader), ["two"]);
    let known = reader.position().clone();
    drop(reader);
    append(&path, "three\n");
    assert_eq!(all(&mut open(&path, Some(&known))), ["three"]);
    // A replacement file is read from its start, and so is the log of another boot.
    fs::write(directory.path().join("other"), "new\n").unwrap();
    let mut reader = open(&path, Some(&known));
    assert_eq!(all(&mut reader), ["three"]);
    fs::rename(directory.path().join("other"), &path).unwrap();
    assert_eq!(all(&mut reader), ["new"]);
    let elsewhere = Position::new("another boot".to_owned(), 99);
    assert_eq!(all(&mut open(&path, Some(&elsewhere))), ["new"]);
}

#[test]
fn file_that_is_emptied_in_place_is_read_from_its_start_even_if_it_has_grown_again() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("kmsg");
    append(&path, "");
    let mut running = open(&path, None);
    append(&path, "old\n");
    assert_eq!(all(&mut running), ["old"]);
    let known = running.position().clone();
    fs::write(&path, "first\nsecond\n").unwrap();
    assert_eq!(all(&mut open(&path, Some(&known))), ["first", "second"]);
    assert_eq!(all(&mut running), ["first", "second"]);
}

#[test]
fn lines_that_were_logged_before_the_last_boot_are_skipped() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("kern.log");
    append(&path, "Linux version 6.1\n");
    let known = open(&path, None).position().clone();
    append(&path, "old\nDec 30 22:13:20 gpu-1 kernel: [    0.000000] Linux version 6.8\nnew\n");
    let lines = all(&mut open(&path, Some(&known)));
    assert_eq!((lines.len(), &*lines[1]), (2, "new"));
}

#[test]
fn rotated_log_file_is_read_to_its_end() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("kmsg");
    let moved = directory.path().join("kmsg.1");
    append(&path, "");
    let mut reader = open(&path, None);
    append(&path, "one\n");
    assert_eq!(all(&mut reader), ["one"]);
    append(&path, "two\n");
    fs::rename(&path, &moved).unwrap();
    // The logger still writes to the old file, and the new file does not exist yet.
    append(&moved, "three\n");
    assert_eq!(all(&mut reader), ["two", "three"]);
    append(&path, "");
    append(&moved, &"longer than one poll\n".repeat(MAX_READ / 16));
    append(&moved, "five");
    append(&path, "six\n");
    let texts = all(&mut reader);
    assert_eq!(texts.len(), MAX_READ / 16 + 2);
    assert_eq!(texts[texts.len() - 2..], ["five", "six"]);
    append(&path, "seven\n");
    assert_eq!(all(&mut reader), ["seven"]);
    // Rotate the log again while no reader is open.
    let known = reader.position().clone();
    append(&path, "eight\n");
    fs::rename(&path, &moved).unwrap();
    append(&path, "nine\n");
    assert_eq!(all(&mut open(&path, Some(&known))), ["eight", "nine"]);
    // If the old file was deleted, only the new file is read.
    fs::remove_file(&moved).unwrap();
    assert_eq!(all(&mut open(&path, Some(&known))), ["nine"]);
}

#[test]
fn truncated_or_deleted_log_file_is_detected() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("kmsg");
    append(&path, "a long line before\n");
    let mut reader = open(&path, None);
    fs::write(&path, "short\n").unwrap();
    assert_eq!(all(&mut reader), ["short"]);
    fs::remove_file(&path).unwrap();
    let polls = (0..=MAX_MISSING).map(|_| reader.poll());
    let failed: Vec<bool> = polls.map(|poll| poll.is_err()).collect();
    assert_eq!(failed.iter().position(|failed| *failed), Some(MAX_MISSING as usize));
}

#[test]
fn real_dev_kmsg_is_read_in_sequence_order_if_accessible() {
    let device = Path::new("/dev/kmsg");
    if let Err(error) = readable(device) {
        navarch_testing::skip(&format!("cannot read /dev/kmsg: {error}"));
        return;
    }
    let other = Position::new("another boot".to_owned(), 0);
    let mut reader = open(device, Some(&other));
    let poll = reader.poll().unwrap();
    let numbers = poll.lines.iter().map(|(_, line)| line.sequence.unwrap());
    let numbers: Vec<u64> = numbers.collect();
    assert!(!numbers.is_empty(), "a booted kernel should have logged something");
    assert!(numbers.is_sorted_by(|one, next| one < next), "{numbers:?}");
    let (last, _) = poll.lines.last().unwrap();
    assert_eq!((last, last.next), (reader.position(), numbers[numbers.len() - 1] + 1));
    let (first, _) = &poll.lines[0];
    let again = open(device, Some(first)).poll().unwrap();
    assert!(
        again.lines.iter().all(|(at, _)| at.next > first.next),
        "records before the saved position should be skipped"
    );
    let from_the_end = open(device, None);
    assert!(
        from_the_end.position().next >= last.next,
        "without a position, existing records should be skipped"
    );
}

/// Checks that the device has a readable record, without using the code under test.
fn readable(device: &Path) -> io::Result<()> {
    let mut file = OpenOptions::new().read(true).custom_flags(NONBLOCKING).open(device)?;
    file.read(&mut [0; MAX_RECORD]).map(drop)
}
