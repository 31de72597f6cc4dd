use std::{hint::black_box, time::Duration};

use navarch_fleet::{LogTime, NodeHistory};
use navarch_health::{Policy, ReportContext};
use navarch_host::Clock;
use navarch_proto::api::{HealthEvent, ReportHealthRequest};
use serde::Serialize;

use crate::error::Error;

/// Minimum duration of one sample, so that clock resolution does not distort the result.
const MIN_SAMPLE_TIME: Duration = Duration::from_micros(200);

/// A policy's evaluation time per event, in microseconds.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Timing {
    /// The policy's name.
    pub policy: String,
    /// The policy's guaranteed upper bound on evaluation time.
    pub bound_us: u64,
    /// The median.
    pub median_us: f64,
    /// The 99th percentile.
    pub p99_us: f64,
    /// The maximum.
    pub max_us: f64,
}

impl Timing {
    /// Times the policy by evaluating single-event reports repeatedly for `duration`.
    pub fn of(
        name: &str,
        policy: &Policy,
        events: &[HealthEvent],
        history: &NodeHistory,
        clock: &Clock,
        duration: Duration,
    ) -> Result<Self, Error> {
        let reports: Vec<ReportHealthRequest> = events
            .iter()
            .map(|event| ReportHealthRequest { events: vec![event.clone()], ..Default::default() })
            .collect();
        let now = history.events().last().map_or(LogTime::default(), |event| event.at);
        let past = ReportContext { history: Some(history), now, request_id: "bench" };
        let round = || {
            for report in &reports {
                let verdict = policy.judge_after(report, past);
                black_box(verdict.map_err(|error| Error::failed(error.to_string()))?);
            }
            Ok::<(), Error>(())
        };
        round()?;
        let begun = clock.now();
        let mut samples = Vec::new();
        while clock.now().since(begun) < duration {
            let (sample_begun, mut rounds) = (clock.now(), 0_u32);
            while clock.now().since(sample_begun) < MIN_SAMPLE_TIME {
                round()?;
                rounds += 1;
            }
            let took = clock.now().since(sample_begun).as_secs_f64() * 1e6;
            samples.push(took / f64::from(rounds) / reports.len().max(1) as f64);
        }
        samples.sort_unstable_by(f64::total_cmp);
        let at = |percent: usize| {
            let rank = (samples.len() * percent / 100).min(samples.len().saturating_sub(1));
            samples.get(rank).map_or(0.0, |us| (us * 1e3).round() / 1e3)
        };
        Ok(Self {
            policy: name.to_owned(),
            bound_us: policy.max_cost_us(),
            median_us: at(50),
            p99_us: at(99),
            max_us: at(100),
        })
    }
}
