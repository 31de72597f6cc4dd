//! Parses scenario files with the configuration file reader, which reports all errors together,
//! each with its position.
//!
//! | file | parses |
//! |---|---|
//! | `mod` | the top-level keys |
//! | `configuration` | a fleet configuration, inline or from a file |
//! | `clouds` | simulated provider settings |
//! | `timeline`, `assertions` | the `timeline` and `assertions` lists |
//! | `training` | training jobs and machine failures |
//! | `names` | references to pools and providers |

mod assertions;
mod clouds;
mod configuration;
mod names;
#[cfg(test)]
mod read_test;
mod timeline;
mod training;

use std::path::Path;

use navarch_config::{ConfigError, DocumentNode, Report, Section, Zero, parse_document};

use self::names::Names;
use super::Scenario;

/// Maximum size of a scenario file, in bytes.
const MAX_FILE: usize = 1024 * 1024;
/// Maximum duration of a scenario, in days.
const MAX_DAYS: u64 = 31;
/// Maximum duration in days of a scenario with training jobs. It can be longer than other
/// scenarios, because the simulation skips idle time.
const MAX_DAYS_WITH_JOBS: u64 = 366;
/// The default start time of a scenario, which is a Monday at midnight UTC.
const DEFAULT_START: &str = "2026-03-02T00:00:00Z";

const KEYS: [&str; 14] = [
    "name",
    "description",
    "duration",
    "seed",
    "start",
    "config",
    "clouds",
    "jobs",
    "failures",
    "reservation",
    "spares",
    "skip_idle_time",
    "timeline",
    "assertions",
];

/// Reads and validates a scenario file and the files that it references.
///
/// # Errors
///
/// Returns a [`ConfigError`] that lists every problem with its position.
pub fn load(path: impl AsRef<Path>) -> Result<Scenario, ConfigError> {
    let path = path.as_ref();
    let text = navarch_config::read_text(path, MAX_FILE as u64)?;
    parse(&text, &path.display().to_string())
}

/// Parses and validates a scenario. `file_name` is used in error messages and to resolve relative
/// paths.
///
/// # Errors
///
/// Returns [`ConfigError::Invalid`], which lists every problem with its position.
pub fn parse(text: &str, file_name: &str) -> Result<Scenario, ConfigError> {
    let report = Report::new(file_name, text);
    let folder = Path::new(file_name).parent().unwrap_or(Path::new(""));
    if text.len() > MAX_FILE {
        let message = format!(
            "the scenario file has {} bytes, and at most {MAX_FILE} are allowed",
            text.len()
        );
        report.problem("", 0..0, message);
        return Err(report.refuse().into());
    }
    let read = parse_document(&report, text)
        .and_then(|document| read_scenario(&report, &document, folder));
    let Some(scenario) = read else {
        return Err(report.refuse().into());
    };
    report.finish()?;
    Ok(scenario)
}

fn read_scenario(report: &Report, document: &DocumentNode, folder: &Path) -> Option<Scenario> {
    let file = Section::open(report, String::new(), 0..0, document, &KEYS)?;
    let name = file.required_text("name", "basic-fleet");
    let duration_ms = duration(&file);
    let start_ms = start(&file);
    let seed = file.whole("seed", 0..=u32::MAX).unwrap_or(1);
    if !file.has("config") {
        file.missing("config", "fleet.yaml");
    }
    let config = configuration::read(&file, "config", folder);
    // The remaining keys cannot be validated without a duration and a configuration.
    let (duration_ms, mut config) = (duration_ms?, config?);
    let training = training::read(&file, &mut config.fleet, folder);
    let names = Names::of(report, document, &config.fleet, folder);
    let mut clouds = clouds::read(&file, &names);
    for ((provider, instance_type), price) in &config.prices {
        clouds.entry(provider.clone()).or_default().prices.insert(instance_type.clone(), *price);
    }
    let timeline = timeline::read(&file, &names, duration_ms, folder);
    let assertions = assertions::read(&file, &names, duration_ms);
    Some(Scenario {
        name: name?,
        description: file.text("description").unwrap_or_default(),
        duration_ms,
        seed: seed.into(),
        start_ms: start_ms?,
        config,
        clouds,
        training,
        timeline,
        assertions,
    })
}

fn duration(file: &Section<'_>) -> Option<u64> {
    if !file.has("duration") {
        file.missing("duration", "10m");
    }
    let duration_ms = file.duration_ms("duration", Zero::Refused)?;
    let days = if file.has("jobs") { MAX_DAYS_WITH_JOBS } else { MAX_DAYS };
    if duration_ms > days * 24 * 3_600_000 {
        file.problem("duration", format!("the scenario is longer than the maximum of {days} days"));
        return None;
    }
    Some(duration_ms)
}

fn start(file: &Section<'_>) -> Option<u64> {
    let text = file.text("start").unwrap_or_else(|| DEFAULT_START.to_owned());
    let parsed = text.parse::<jiff::Timestamp>().ok();
    let start_ms = parsed.and_then(|time| u64::try_from(time.as_millisecond()).ok());
    if start_ms.is_none() {
        file.problem(
            "start",
            format!(
                "the scenario's start is not a timestamp; write for example `start: \
                 {DEFAULT_START}`"
            ),
        );
    }
    start_ms
}
