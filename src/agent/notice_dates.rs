use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};

/// The estimated dates of interruption and maintenance notices that the cloud sends without a date.
/// They are saved in the state directory, because an agent restart must not postpone the drain.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct NoticeDates {
    #[serde(skip)]
    path: Option<PathBuf>,
    boot: String,
    /// The estimated date of each kind of notice, in Unix milliseconds.
    dates: BTreeMap<String, u64>,
}

impl NoticeDates {
    /// Loads the dates that were saved during this boot. Nothing is loaded if the boot ID is
    /// unknown (empty).
    pub(super) fn open(directory: Option<&Path>, boot: String) -> Self {
        let path = directory.map(|directory| directory.join("notices.json"));
        let bytes = path.as_ref().and_then(|path| fs::read(path).ok());
        let saved = bytes.and_then(|bytes| serde_json::from_slice::<Self>(&bytes).ok());
        let saved = saved.filter(|saved| !boot.is_empty() && saved.boot == boot);
        Self { path, boot, dates: saved.unwrap_or_default().dates }
    }

    /// Returns the saved date of a cloud interruption or maintenance notice. A new notice gets the
    /// date `estimate_ms`.
    pub(super) fn keep(&mut self, kind: &str, estimate_ms: u64) -> u64 {
        if let Some(date_ms) = self.dates.get(kind) {
            return *date_ms;
        }
        self.dates.insert(kind.to_owned(), estimate_ms);
        self.save();
        estimate_ms
    }

    pub(super) fn withdraw(&mut self, kind: &str) {
        if self.dates.remove(kind).is_some() {
            self.save();
        }
    }

    /// Writes the file without syncing it, because its contents do not apply after a reboot.
    fn save(&self) {
        let Some(path) = &self.path else { return };
        let bytes = serde_json::to_vec(self).map_err(Into::into);
        if let Err(error) = bytes.and_then(|bytes| fs::write(path, bytes)) {
            let path = path.display();
            tracing::warn!(
                %path, %error,
                "failed to save the date of a cloud interruption or maintenance notice"
            );
        }
    }
}
