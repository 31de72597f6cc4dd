use navarch_fleet::{LogTime, NodeHistory};
use navarch_health::{Policy, ReportContext};
use navarch_host::{Clock, FileLimit};
use navarch_proto::api::{HealthEvent, ReportHealthRequest};
use serde_json::Value;

use super::outcome::Outcome;
use crate::{failure::Failure, output::read_message};

/// Time between consecutive events that have no timestamp.
const EVENT_SPACING_MS: u64 = 60_000;
/// Time of the first event if it has no timestamp.
const FIRST_MS: u64 = 1_700_000_000_000;
const FILE_LIMIT: FileLimit = FileLimit::mib(64, "use fewer events");
/// Number of timed evaluations, which follow one warm-up evaluation.
const ROUNDS: u32 = 100;
/// How many events of a history get those rounds. Each later one is evaluated and timed once.
const BENCHMARKED_EVENTS: u64 = 10;

/// An event to test a policy against.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct PolicyInput {
    /// Description of a sample event. Empty for user-supplied events.
    pub(super) label: &'static str,
    pub(super) event: HealthEvent,
}

impl PolicyInput {
    pub(super) fn sample((label, event): (&'static str, HealthEvent)) -> Self {
        Self { label, event }
    }
}

/// Parses the values of `--event`.
pub(super) fn read(arguments: &[String]) -> Result<Vec<PolicyInput>, Failure> {
    let mut all = Vec::new();
    for argument in arguments {
        let (source, text) = match argument.strip_prefix('@') {
            Some(file) => (file.to_owned(), read_file(file)?),
            None => ("--event".to_owned(), navarch_host::plain_text(argument)),
        };
        let value: Value = serde_json::from_str(&text).map_err(|error| wrong(&source, &error))?;
        let values = match value {
            Value::Array(values) => values,
            value => vec![value],
        };
        for (position, mut value) in values.into_iter().enumerate() {
            // Convert a null GPU index to -1 (no GPU), because protobuf would parse null as GPU 0.
            for key in ["gpuIndex", "gpu_index"] {
                if let Some(index) = value.get_mut(key).filter(|index| index.is_null()) {
                    *index = Value::from(-1);
                }
            }
            let event = read_message("navarch.HealthEvent", value);
            let event =
                event.map_err(|error| wrong(&format!("{source}, event {position}"), &error))?;
            all.push(PolicyInput { label: "", event });
        }
    }
    Ok(all)
}

fn wrong(source: &str, error: &dyn std::fmt::Display) -> Failure {
    let example = r#"write one like {"eventType": "HEALTH_EVENT_TYPE_XID", "gpuIndex": 3, "metrics": {"xid_code": "79"}}"#;
    Failure::usage(format!("{source}: not a health event: {error}")).help(example)
}

fn read_file(file: &str) -> Result<String, Failure> {
    FILE_LIMIT
        .read_text(file)
        .map_err(|error| Failure::usage(format!("cannot read {file}: {error}")))
}

/// Returns how often the event with this number, counted from 1, is evaluated for its timing.
fn rounds_for(number: u64) -> u32 {
    if number <= BENCHMARKED_EVENTS { ROUNDS } else { 1 }
}

/// A simulated node that reports events in sequence and keeps their history.
#[derive(Default)]
pub(super) struct Node {
    reports: u64,
    now: Option<LogTime>,
    history: NodeHistory,
}

impl Node {
    /// Evaluates the node's next event against `policy`, and times the evaluation.
    pub(super) fn report(
        &mut self,
        policy: &Policy,
        input: PolicyInput,
        clock: &Clock,
    ) -> Result<Outcome, Failure> {
        self.reports += 1;
        let now = self.time_of(&input.event);
        self.now = Some(now);
        let request_id = self.reports.to_string();
        let report = ReportHealthRequest { events: vec![input.event], ..Default::default() };
        let past = ReportContext { history: Some(&self.history), now, request_id: &request_id };
        let judge = || {
            policy
                .judge_after(&report, past)
                .map_err(|error| Failure::usage(format!("event {}: {error}", self.reports - 1)))
        };
        let rounds = rounds_for(self.reports);
        if rounds > 1 {
            judge()?;
        }
        let begun = clock.now();
        for _ in 1..rounds {
            std::hint::black_box(judge()?);
        }
        let verdict = judge()?;
        let took = clock.now().since(begun) / rounds;
        for event in &verdict.reported {
            self.history.add(*event);
        }
        let event = report.events.into_iter().next().unwrap_or_default();
        Ok(Outcome { label: input.label, event, verdict, took })
    }

    /// Returns the event's timestamp, or one minute after the previous event if it has none. The
    /// result never precedes the previous event.
    fn time_of(&self, event: &HealthEvent) -> LogTime {
        let timestamp_time = event.timestamp.and_then(|time| {
            let seconds = u64::try_from(time.seconds).ok()?;
            let millis = u64::try_from(time.nanos).ok()? / 1_000_000;
            Some(LogTime::from_ms(seconds.saturating_mul(1_000).saturating_add(millis)))
        });
        let next = self.now.map(|now| now.plus_ms(EVENT_SPACING_MS));
        let earliest = self.now.unwrap_or_default();
        timestamp_time.or(next).unwrap_or(LogTime::from_ms(FIRST_MS)).max(earliest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OTHER: &str = "other-xid";
    const XID: &str =
        r#"{"eventType": "HEALTH_EVENT_TYPE_XID", "gpuIndex": 3, "metrics": {"xid_code": "63"}"#;

    fn results(policy: &str, events: &[String]) -> Vec<String> {
        let policy = Policy::compile(policy, 0).unwrap();
        let mut node = Node::default();
        let input = read(events).unwrap();
        let outcomes = input.into_iter().map(|one| node.report(&policy, one, &Clock::system()));
        outcomes.map(|outcome| outcome.unwrap().rule().to_owned()).collect()
    }

    #[test]
    fn null_gpu_index_is_parsed_as_no_gpu() {
        let input = read(&[XID.replace(": 3", ": null") + "}"]).unwrap();
        assert_eq!(input[0].event.gpu_index, -1);
    }

    #[test]
    fn policy_test_command_evaluates_time_window_rules_against_earlier_input_events() {
        let policy = "version: v1\nrules:\n  - {name: third, condition: 'history.count(\"xid:63\", \"10m\") > 2', result: unhealthy}\n";
        let plain = format!("{XID}}}");
        assert_eq!(
            results(policy, &[plain.clone(), plain.clone(), plain.clone()]),
            [OTHER, OTHER, "third"]
        );
        let list = format!("[{plain}, {plain}, {plain}]");
        assert_eq!(results(policy, &[list]), [OTHER, OTHER, "third"]);
        let at = |time: &str| format!(r#"{XID}, "timestamp": "{time}"}}"#);
        let apart =
            ["2026-01-01T00:00:00Z", "2026-01-01T00:06:00Z", "2026-01-01T00:12:00Z"].map(at);
        assert_eq!(results(policy, &apart), [OTHER; 3]);
        let twice =
            ["2026-01-01T00:00:00Z", "2026-01-01T00:06:00Z", "2026-01-01T00:06:00Z"].map(at);
        assert_eq!(results(policy, &twice), [OTHER; 3], "the same event counts once");
    }

    #[test]
    fn long_history_is_evaluated_about_once_for_each_event() {
        assert!((1..=100_000).map(rounds_for).sum::<u32>() < 102_000);
    }

    #[test]
    fn invalid_event_json_is_a_usage_error() {
        for (text, expected) in [
            ("{", "--event: not a health event"),
            (r#"{"evnt": 1}"#, "--event, event 0"),
            (r#"[{}, {"metrics": {"xid_code": 79}}]"#, "--event, event 1"),
            (r#"{"eventType": "XID"}"#, "--event, event 0"),
            ("7", "--event, event 0"),
            ("@/nonexistent.json", "cannot read /nonexistent.json"),
        ] {
            let refused = read(&[text.to_owned()]).unwrap_err();
            assert_eq!(refused.kind().exit_code(), 2);
            assert!(refused.to_string().contains(expected), "{text}: {refused}");
        }
    }
}
