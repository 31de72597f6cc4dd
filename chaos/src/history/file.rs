use std::{
    fs::File,
    io::{BufReader, BufWriter, Write as _},
    path::Path,
};

use navarch_host::FileLimit;

use super::Event;
use crate::error::ChaosError;

const LINE_LIMIT: FileLimit = FileLimit::mib(64, "check that the file is a history");

/// Writes `events` to a file, one JSON object per line.
///
/// # Errors
///
/// Fails if the file cannot be written.
pub fn write(path: &Path, events: &[Event]) -> Result<(), ChaosError> {
    let written = File::create(path).and_then(|file| {
        let mut file = BufWriter::new(file);
        for event in events {
            serde_json::to_writer(&mut file, event)?;
            file.write_all(b"\n")?;
        }
        file.flush()
    });
    written.map_err(ChaosError::system(format!("write {}", path.display())))
}

/// Reads a history file written by [`write()`].
///
/// # Errors
///
/// Fails if the file cannot be read or a line is not a valid event.
pub fn read(path: &Path) -> Result<Vec<Event>, ChaosError> {
    let events = File::open(path).and_then(|file| {
        let (mut reader, mut events) = (BufReader::new(file), Vec::new());
        loop {
            let line = LINE_LIMIT.next_line(&mut reader)?;
            if line.is_empty() {
                return Ok(events);
            }
            events.push(serde_json::from_slice::<Event>(&line)?);
        }
    });
    events.map_err(ChaosError::system(format!("read {}", path.display())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Operation, Recorder, Value};

    #[test]
    fn history_file_round_trips_and_rejects_invalid_lines() {
        let recorder = Recorder::default();
        let key = "pool/a".to_owned();
        let write = Operation::Write { key: key.clone(), value: 3 };
        recorder.invoke(0, 0, write).ok(2, None, Some(9));
        let swap = Operation::CompareAndSet { key: key.clone(), expected: 3, value: 4 };
        recorder.invoke(2, 1, swap).ok(3, Some(Value::Swapped(false)), None);
        recorder.invoke(3, 1, Operation::Read { key }).info(4, "silence".to_owned());
        let scan = Operation::Scan { set: "nodes".to_owned(), replica: "r1".to_owned() };
        let elements = Value::Elements([("n".to_owned(), 1)].into());
        recorder.invoke(5, 2, scan).ok(6, Some(elements), None);
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("history.jsonl");
        super::write(&path, &recorder.events()).unwrap();
        assert_eq!(read(&path).unwrap(), recorder.events());
        std::fs::write(&path, "{\"nonsense\": 1}\n").unwrap();
        assert!(read(&path).is_err());
    }
}
