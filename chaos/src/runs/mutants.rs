use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use clap::Args;
use navarch_host::planted::VARIABLE;
use navarch_util::truncated;
use serde::Serialize;

use super::{
    Build, ClocksOptions, KillsOptions, Victims, build::BINARY_LIMIT, clocks, kills, progress,
    sim::hunt,
};
use crate::{
    error::ChaosError,
    host::Host,
    mutants::{BugHunt, BugHuntRun, HUNTS},
    proc::GroupOptions,
    record::{BugRecord, InvariantRecord, RunRecord, Verdict},
    report::{Report, millis_of},
};

/// Number of times that replicas are killed in an attempt to expose each injected bug.
const KILLS: usize = 5;

/// Options for `navarch-chaos mutants`.
#[derive(Args, Clone, Debug)]
pub struct MutantsOptions {
    /// Test only these bugs
    #[arg(long, value_delimiter = ',')]
    pub only: Vec<String>,
    /// Directory to write a run record to, for `navarch-chaos report`
    #[arg(long, value_name = "DIR")]
    pub record: Option<PathBuf>,
}

/// The results of `navarch-chaos mutants`.
#[derive(Clone, Debug, Serialize)]
pub struct MutantsReport {
    /// The result for each deliberately injected bug, in the order of `HUNTS`.
    pub bugs: Vec<BugHuntResult>,
    /// One message for each bug that its expected invariants did not detect.
    pub violations: Vec<String>,
}

/// The result of testing one deliberately injected bug.
#[derive(Clone, Debug, Serialize)]
pub struct BugHuntResult {
    /// The bug's name.
    pub bug: String,
    /// The bug counts as detected if at least one of these invariants is violated.
    pub found_by: Vec<String>,
    /// The invariants that reported a violation.
    pub broken: Vec<String>,
    /// The violation messages of the first invariant that detected the bug as expected.
    #[serde(rename = "told")]
    pub evidence: String,
    /// The reason why the bug is known to go undetected. Empty if the bug must be detected.
    pub gap: String,
    /// The error that prevented the run from finishing, or empty if it finished.
    pub problem: String,
    /// The duration of the run, in seconds.
    pub took_s: f64,
}

/// Enables each of the binary's deliberate bugs in turn, and reports whether the expected invariant
/// detects it.
///
/// # Errors
///
/// Fails if the binary was built without the `planted-bugs` feature or an unknown bug is requested.
pub async fn mutants(
    host: &Host,
    group: GroupOptions,
    options: MutantsOptions,
) -> Result<MutantsReport, ChaosError> {
    check_program(&group.program)?;
    let is_known = |name: &&String| HUNTS.iter().any(|hunt| hunt.bug.name() == name.as_str());
    if let Some(unknown) = options.only.iter().find(|name| !is_known(name)) {
        let names: Vec<_> = HUNTS.iter().map(|hunt| hunt.bug.name()).collect();
        let problem = format!("unknown bug {unknown:?}; known bugs are {}", names.join(", "));
        return Err(ChaosError::Tool { program: "--only".to_owned(), problem });
    }
    let wanted = |hunt: &&BugHunt| {
        options.only.is_empty() || options.only.iter().any(|name| name == hunt.bug.name())
    };
    let hunts: Vec<_> = HUNTS.iter().filter(wanted).collect();
    let (begun, started_unix_ms) = (host.clock.now(), host.clock.wall_ms());
    let mut report = MutantsReport { bugs: Vec::new(), violations: Vec::new() };
    for (index, hunt) in hunts.iter().enumerate() {
        let hunted = hunted(host, group.clone(), hunt).await;
        report.violations.extend(hunted.violation());
        progress::print_progress(
            index + 1,
            hunts.len(),
            &format!("{}: {:?}", hunted.bug, hunted.broken),
        );
        report.bugs.push(hunted);
    }
    if let Some(directory) = &options.record {
        let record = RunRecord {
            run: "mutants".to_owned(),
            name: "planted bugs".to_owned(),
            command: "navarch-chaos mutants".to_owned(),
            started_unix_ms,
            took_ms: millis_of(host.clock.now().since(begun)),
            bugs: report.bugs.iter().map(BugHuntResult::record).collect(),
            ..Build::own().record()
        };
        record.save(directory)?;
    }
    Ok(report)
}

/// Checks that the binary was built with the `planted-bugs` feature. Without it, every deliberate
/// bug would be reported as undetected.
fn check_program(program: &Path) -> Result<(), ChaosError> {
    let read = BINARY_LIMIT.read(program);
    let read = read.map_err(ChaosError::system(format!("read {}", program.display())))?;
    if read.windows(VARIABLE.len()).any(|bytes| bytes == VARIABLE.as_bytes()) {
        return Ok(());
    }
    let problem = "this binary has no planted bugs; build one with `cargo build --features planted-bugs` \
         and pass it with --navarch";
    Err(ChaosError::Tool { program: program.display().to_string(), problem: problem.to_owned() })
}

async fn hunted(host: &Host, group: GroupOptions, hunt: &BugHunt) -> BugHuntResult {
    let planted = (VARIABLE.to_owned(), hunt.bug.name().to_owned());
    let environment = group.environment.iter().cloned().chain([planted]).collect();
    let group = GroupOptions { environment, ..group };
    let began = host.clock.now();
    let finished = host.clock.timeout(hunt.limit, check_invariants(host, group, hunt)).await;
    let took_s = host.clock.now().since(began).as_secs_f64();
    let (records, problem) = match finished {
        Ok(Ok(records)) => (records, String::new()),
        Ok(Err(error)) => (Vec::new(), error.to_string()),
        Err(_) => (Vec::new(), format!("the run did not finish within {:?}", hunt.limit)),
    };
    let broken: Vec<_> =
        records.iter().filter(|record| record.verdict == Verdict::Violated).collect();
    let expected = |record: &&&InvariantRecord| hunt.found_by.contains(&&*record.invariant);
    BugHuntResult {
        bug: hunt.bug.name().to_owned(),
        found_by: hunt.found_by.iter().map(|&name| name.to_owned()).collect(),
        evidence: broken.iter().find(expected).map(|one| one.evidence.clone()).unwrap_or_default(),
        broken: broken.iter().map(|record| record.invariant.clone()).collect(),
        gap: hunt.gap.unwrap_or_default().to_owned(),
        problem,
        took_s,
    }
}

/// Performs the run that should expose the bug, and returns its invariant results.
async fn check_invariants(
    host: &Host,
    group: GroupOptions,
    bug_hunt: &BugHunt,
) -> Result<Vec<InvariantRecord>, ChaosError> {
    let of = |victims| KillsOptions {
        count: KILLS,
        victims,
        clients: 8,
        down: Duration::from_millis(500),
        registers: 2,
        history: None,
    };
    Ok(match bug_hunt.run {
        BugHuntRun::KillsOfLeaders => {
            kills(host, group, of(Victims::Leader)).await?.checked.invariants
        }
        BugHuntRun::KillsOfAll => {
            // Another writer's sync would also cover this one's entry, and could hide the bug.
            let options = KillsOptions { clients: 1, registers: 0, ..of(Victims::All) };
            kills(host, group, options).await?.checked.invariants
        }
        BugHuntRun::Clocks => {
            let options = ClocksOptions { nodes: 30, duration: Duration::from_secs(10) };
            clocks(host, group, options).await?.invariants
        }
        BugHuntRun::Simulation(seeds) => hunt(host, bug_hunt.bug, bug_hunt.found_by, seeds).await?,
    })
}

impl BugHuntResult {
    /// Converts the result to a record for the report.
    fn record(&self) -> BugRecord {
        BugRecord {
            bug: self.bug.clone(),
            found_by: self.found().map(str::to_owned).collect(),
            evidence: self.evidence.clone(),
            gap: self.gap.clone(),
            took_ms: millis_of(Duration::from_secs_f64(self.took_s)),
        }
    }

    /// Returns the invariants that were expected to detect the bug and did.
    fn found(&self) -> impl Iterator<Item = &str> {
        self.broken.iter().filter(|name| self.found_by.contains(name)).map(String::as_str)
    }

    /// Returns a violation if the bug should have been detected but was not, or was detected
    /// although it is listed as known to go undetected.
    fn violation(&self) -> Option<String> {
        let Self { bug, found_by, broken, problem, .. } = self;
        let is_found = self.found().next().is_some();
        if !self.gap.is_empty() && problem.is_empty() {
            return is_found.then(|| {
                format!("{bug} was detected, so it should no longer be listed as a known gap")
            });
        }
        let why = if problem.is_empty() {
            format!("violated invariants: {broken:?}")
        } else {
            problem.clone()
        };
        (!is_found).then(|| format!("{bug} was not found by {found_by:?}; {why}"))
    }
}

impl Report for MutantsReport {
    fn rows(&self) -> Vec<Vec<String>> {
        let head = ["bug", "found by", "took", "evidence"].map(str::to_owned).to_vec();
        let row = |hunted: &BugHuntResult| {
            let found: Vec<_> = hunted.found().collect();
            let evidence = if found.is_empty() && !hunted.gap.is_empty() {
                format!("known gap: {}", hunted.gap)
            } else {
                truncated(&hunted.evidence, 160).to_owned()
            };
            let took = format!("{:.0} s", hunted.took_s);
            vec![hunted.bug.clone(), found.join(", "), took, evidence]
        };
        [head].into_iter().chain(self.bugs.iter().map(row)).collect()
    }

    fn violations(&self) -> &[String] {
        &self.violations
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn injected_bug_counts_as_detected_only_if_an_expected_invariant_is_violated() {
        let hunted = |broken: &[&str]| BugHuntResult {
            bug: "skip-sync".to_owned(),
            found_by: vec!["acknowledged-kept".to_owned()],
            broken: broken.iter().map(|&name| name.to_owned()).collect(),
            evidence: String::new(),
            gap: String::new(),
            problem: String::new(),
            took_s: 1.0,
        };
        assert_eq!(hunted(&["no-phantom", "acknowledged-kept"]).violation(), None);
        assert!(hunted(&["no-phantom"]).violation().is_some());
        assert!(hunted(&[]).violation().is_some());
        let (gap, problem) = ("known".to_owned(), "timed out".to_owned());
        assert!(BugHuntResult { gap, problem, ..hunted(&[]) }.violation().is_some());
        let gap = |broken| BugHuntResult { gap: "not covered".to_owned(), ..hunted(broken) };
        assert_eq!(gap(&[]).violation(), None);
        assert!(
            gap(&["acknowledged-kept"]).violation().is_some(),
            "a detected bug must not stay listed as a known gap"
        );
    }
}
