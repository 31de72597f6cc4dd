//! The most expensive policies that pass validation, and their worst-case input.

use navarch_fleet::{LogTime, NodeHistory, RememberedEvent};
use navarch_health::Policy;
use navarch_proto::api::{HealthEvent, HealthEventType};

/// A family of policy conditions that are designed to be slow to evaluate.
pub struct Attack {
    /// The value of the JSON field `policy`. It must not change, because scripts may match on it.
    pub name: &'static str,
    /// What the policy's rules do, for the progress output.
    pub description: &'static str,
    /// Builds a condition that repeats the expensive operation the given number of times.
    condition: fn(usize) -> String,
}

/// Health rule expressions that are slow to evaluate while staying within the length and depth
/// limits.
pub const ATTACKS: [Attack; 12] = [
    Attack {
        name: "many comparisons",
        description: "each rule compares an integer field many times",
        condition: |times| any("event.gpu_index == 77", times),
    },
    Attack {
        name: "texts doubled",
        description: "each rule concatenates the event's message with itself many times",
        condition: |times| format!("({}) == 'x'", sum("event.message", times)),
    },
    Attack {
        name: "texts doubled in a loop",
        description: "each rule concatenates the event's message with itself inside a loop",
        condition: |times| format!("[event.message].exists(m, ({}) == 'x')", sum("m", times)),
    },
    Attack {
        name: "texts searched",
        description: "each rule searches the event's message for a substring many times",
        condition: |times| any("event.message.contains('xxxxxxxxxxxxxxxxy')", times),
    },
    Attack {
        name: "texts searched in a loop",
        description: "each rule searches the event's message once for each metric",
        condition: |times| {
            let search = any("event.message.contains('xxxxxxxxxy')", times);
            format!("event.metrics.exists(m, {search})")
        },
    },
    Attack {
        name: "regular expressions",
        description: "each rule matches the event's message against regular expressions",
        condition: |times| any("event.message.matches('(x|xx|xxx)*(y|z)[a-c]{9}$')", times),
    },
    Attack {
        name: "comparisons in a loop",
        description: "each rule compares each metric's name many times",
        condition: |times| format!("event.metrics.exists(m, {})", any("m == '7'", times)),
    },
    Attack {
        name: "a list made and searched",
        description: "each rule builds a list of long strings and searches each of them",
        condition: |times| {
            let search = any("x.contains('zz')", times);
            format!("event.metrics.map(m, event.message + m).exists(x, {search})")
        },
    },
    Attack {
        name: "maps copied into errors",
        description: "each rule causes type errors that each copy the event's metrics",
        condition: |times| any("event.metrics + 1 == 2", times),
    },
    Attack {
        name: "maps copied into lists",
        description: "each rule builds a list of copies of the event's metrics",
        condition: |times| format!("[{}] == []", vec!["event.metrics"; times].join(", ")),
    },
    Attack {
        name: "times read",
        description: "each rule parses the event's timestamp many times",
        condition: |times| any("timestamp(event.timestamp).getHours() == 77", times),
    },
    Attack {
        name: "looks at a full history",
        description: "each rule queries a node's full health event history many times",
        condition: history_queries,
    },
];

impl Attack {
    /// Returns the most expensive policy of this family that passes validation, trying several
    /// condition sizes.
    pub fn costliest(&self) -> Option<Policy> {
        let sizes = [1, 2, 4, 8, 16, 32, 64, 128];
        let fitting = sizes.iter().filter_map(|size| self.most_rules(*size));
        fitting.max_by_key(Policy::max_cost_us)
    }

    /// Returns the policy with the most rules of the given size that passes validation.
    fn most_rules(&self, size: usize) -> Option<Policy> {
        let mut best = self.policy(1, size)?;
        let (mut accepted, mut refused) = (1, 257);
        while refused - accepted > 1 {
            let middle = usize::midpoint(accepted, refused);
            match self.policy(middle, size) {
                Some(policy) => (best, accepted) = (policy, middle),
                None => refused = middle,
            }
        }
        Some(best)
    }

    fn policy(&self, rules: usize, size: usize) -> Option<Policy> {
        let condition = (self.condition)(size);
        let mut text = "version: v1\nrules:\n".to_owned();
        for number in 0..rules {
            text.push_str(&format!(
                "  - {{name: r{number}, result: degraded, condition: \"{condition}\"}}\n"
            ));
        }
        Policy::compile(&text, 0).ok()
    }
}

/// Joins `times` copies of `part` as a balanced tree, which minimizes nesting depth:
/// `((a || a) || (a || a)) || ...`.
fn tree(part: &str, operator: &str, times: usize) -> String {
    match times {
        0 | 1 => part.to_owned(),
        _ => {
            let half = times / 2;
            let (left, right) = (tree(part, operator, half), tree(part, operator, times - half));
            format!("({left} {operator} {right})")
        }
    }
}

fn any(part: &str, times: usize) -> String {
    tree(part, "||", times)
}

fn sum(part: &str, times: usize) -> String {
    tree(part, "+", times)
}

/// Builds a rule expression that queries a node's event history `times` times. Only 64 of the
/// queries are distinct, because a policy's distinct queries are limited and a repeated query is
/// evaluated again anyway.
fn history_queries(times: usize) -> String {
    let query =
        |number: usize| format!("history.distinct('xid', '{}s') == 777", 1_000 + number % 64);
    (0..times).map(query).collect::<Vec<_>>().join(" || ")
}

/// Returns an event with the maximum message length and number of metrics.
pub fn worst_event() -> HealthEvent {
    let metric = |number: usize| (format!("{number:064}"), "x".repeat(150));
    HealthEvent {
        event_type: HealthEventType::Xid.into(),
        message: "x".repeat(4 * 1024),
        metrics: (0..256).map(metric).collect(),
        timestamp: Some(prost_types::Timestamp { seconds: 1_700_000_000, nanos: 5 }),
        ..HealthEvent::default()
    }
}

/// Returns a full node history whose events are of one kind and fall within any time window.
pub fn full_history() -> NodeHistory {
    let mut history = NodeHistory::default();
    for number in 0..128 {
        history.add(RememberedEvent {
            at: LogTime::from_ms(1_700_000_000_000),
            identity: number,
            kind: HealthEventType::Xid,
            code: u32::try_from(number).unwrap_or_default(),
            gpu_index: 0,
        });
    }
    history
}
