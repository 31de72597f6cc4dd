//! Measures client downtime after faults on a Navarch group and, optionally, on a three-member etcd
//! cluster, alternating between them.
//!
//! | file | purpose |
//! |---|---|
//! | `options` | command-line options |
//! | `measured_fault` | the faults and load levels |
//! | `subject` | the interface to a system under test, implemented by `navarch_subject` and `etcd_subject` |
//! | `trial` | one trial: steady state, fault, first write, recovery |
//! | `elections` | election start and end times, parsed from the replicas' logs |
//! | `tally` | aggregates the trials of one fault into a record |
//! | `rejoin` | the recovery time of a wiped replica |
//! | `report` | the final output |
//!
//! The measurements are:
//!
//! - **detect**: from the fault to the first campaign line in any replica's log.
//! - **elect**: from that line to the new leader's log line.
//! - **first write**: the latency of a write that a load-balancing client starts at the time of the
//!   fault. For a graceful leadership transfer, the longest gap between acknowledgments around the
//!   fault.
//! - **first action**: from the fault until the new leader reports a completed controller pass.
//!
//! A put to etcd is also sent to the next replica if it gets no response within 50 ms, and the
//! first response counts.

mod elections;
mod etcd_subject;
mod measured_fault;
mod navarch_subject;
mod options;
mod rejoin;
mod report;
mod subject;
mod tally;
mod trial;

use std::path::PathBuf;

use measured_fault::Load;
pub use measured_fault::{Loads, MeasuredFault};

use etcd_subject::EtcdSubject;
use navarch_host::Instant;
use navarch_subject::NavarchSubject;
pub use options::AvailabilityOptions;
pub use report::AvailabilityReport;
use subject::Subject;
use tally::Tally;
use trial::{Arm, Plan};

use super::{Build, progress};
use crate::{
    error::ChaosError,
    etcd::find_etcd,
    host::Host,
    proc::GroupOptions,
    record::{AvailabilityRecord, FaultRecord, Injection, InvariantRecord, RunRecord, Verdict},
    report::millis_of,
};

/// Number of fault injections after which the benchmark switches between Navarch and etcd.
const ROUND: usize = 10;

/// Measures the client downtime that each kind of fault causes.
///
/// # Errors
///
/// Fails if the run cannot be completed, including when a group does not recover.
pub async fn availability(
    host: &Host,
    group: GroupOptions,
    options: AvailabilityOptions,
) -> Result<AvailabilityReport, ChaosError> {
    let build = Build::of(&group.program).await;
    let etcd = if options.etcd { find_etcd(options.etcd_program.clone()) } else { None };
    let mut run = Run { host, group, build, etcd, report: AvailabilityReport::default(), options };
    if run.options.etcd && run.etcd.is_none() {
        run.skip("etcd", "etcd is not installed; run tests/peers/install.sh".to_owned());
    }
    // `--count 0` skips the downtime measurements, but `--rejoin` is still measured.
    let faults = if run.options.count == 0 { Vec::new() } else { run.options.faults.clone() };
    for kind in faults {
        for &load in run.options.load.each() {
            run.measure(kind, load).await?;
        }
    }
    for nodes in run.options.rejoin.clone() {
        run.rejoin(nodes).await?;
    }
    Ok(run.report)
}

struct Run<'a> {
    host: &'a Host,
    group: GroupOptions,
    options: AvailabilityOptions,
    /// The version and hash of the binary under test.
    build: Build,
    etcd: Option<PathBuf>,
    report: AvailabilityReport,
}

impl Run<'_> {
    async fn measure(&mut self, kind: MeasuredFault, load: Load) -> Result<(), ChaosError> {
        let mut record = self.new_record(&format!("{}-{}", kind.name(), load.name()), kind);
        let started = self.host.clock.now();
        let second = self.options.second_navarch.clone();
        if kind == MeasuredFault::RollingUpgrade && second.is_none() {
            let why = "no second build was passed with --second-navarch".to_owned();
            return self.record_skipped(record, kind, why, started);
        }
        let program = second.as_deref().filter(|_| kind == MeasuredFault::RollingUpgrade);
        let plan = Plan { kind, load, many: self.options.clients, program, started };
        let mut measure_navarch =
            Arm::new(self.host, self.measure_navarch(&record.name, kind, 0).await?, started);
        let mut measure_etcd = self.measure_etcd(&record.name, kind, started).await?;
        if let Some(why) = measure_etcd.as_ref().and_then(|arm| arm.subject.skip_reason(kind)) {
            record.faults.push(skipped(kind, vec![EtcdSubject::SYSTEM.to_owned()], why.clone()));
            self.skip(&format!("{} on etcd", kind.name()), why);
            measure_etcd = None;
        }
        let round = if program.is_some() { measure_navarch.subject.replicas() } else { ROUND };
        let mut done = 0;
        while done < self.options.count {
            if program.is_some() && done > 0 {
                // The previous rolling upgrade left every replica on the new binary, so the next
                // one needs a new group.
                measure_navarch.subject = self.measure_navarch(&record.name, kind, done).await?;
            }
            let turns = done..(done + round).min(self.options.count);
            done = turns.end;
            measure_navarch.run_trials(plan, turns.clone()).await?;
            if let Some(measure_etcd) = &mut measure_etcd {
                measure_etcd.run_trials(plan, turns).await?;
            }
            progress::print_progress(done, self.options.count, &record.name);
        }
        let measure_etcd = measure_etcd.map(|arm| arm.tally);
        let etcd =
            measure_etcd.as_ref().and_then(|tally| tally.record(EtcdSubject::SYSTEM, kind, load));
        record.load = measure_navarch.curve.points();
        record.faults.extend(measure_navarch.tally.faults.iter().cloned());
        record.faults.extend(measure_etcd.into_iter().flat_map(|tally| tally.faults));
        record.faults.sort_by_key(|fault| fault.from_ms);
        let navarch = measure_navarch.tally.record(NavarchSubject::SYSTEM, kind, load);
        self.judge(&mut record, &measure_navarch.tally, navarch.as_ref());
        record.availability.extend(navarch.into_iter().chain(etcd));
        self.end(record, started)
    }

    /// Checks that no Navarch write failed and, with `--judge`, that downtime met its target.
    fn judge(
        &mut self,
        record: &mut RunRecord,
        tally: &Tally,
        measured: Option<&AvailabilityRecord>,
    ) {
        let Tally { failures, failed, acknowledged, .. } = tally;
        let checked = acknowledged + failed;
        let verdict = match (failed, checked) {
            (0, 0) => Verdict::Unknown,
            (0, _) => Verdict::Held,
            _ => Verdict::Violated,
        };
        let evidence = match failures.first() {
            None => format!("{checked} writes, all acknowledged"),
            Some(first) => format!("{failed} of {checked} writes failed; the first: {first}"),
        };
        let invariant = "writes-are-answered".to_owned();
        record.invariants.push(InvariantRecord { invariant, verdict, checked, evidence });
        let failed = failures.iter().map(|why| format!("{}: failed write: {why}", record.name));
        self.report.violations.extend(failed);
        if measured.is_none() {
            let problem =
                format!("{}: no fault was injected, so nothing was measured", record.name);
            self.report.violations.push(problem);
        }
        if !self.options.judge {
            return;
        }
        let Some((measured, target)) = measured.and_then(|of| Some((of, of.target()?))) else {
            return;
        };
        let misses = measured.misses();
        let verdict = if misses.is_empty() { Verdict::Held } else { Verdict::Violated };
        let evidence = format!("{}; target: {}", measured.first_write.words(), target.words());
        let (invariant, checked) =
            ("availability-target".to_owned(), measured.first_write.count as u64);
        record.invariants.push(InvariantRecord { invariant, verdict, checked, evidence });
        self.report.violations.extend(misses);
    }

    async fn measure_navarch(
        &self,
        name: &str,
        kind: MeasuredFault,
        number: usize,
    ) -> Result<NavarchSubject, ChaosError> {
        let options = self.group_in(&format!("{name}-{number}"));
        // Routing replica traffic through fault injection proxies adds latency, so it is done only
        // for the network partition fault.
        NavarchSubject::start(
            self.host,
            GroupOptions { linked: kind == MeasuredFault::Isolate, ..options },
        )
        .await
    }

    /// Returns the group options with a dedicated subdirectory called `name`.
    fn group_in(&self, name: &str) -> GroupOptions {
        let directory = self.group.directory.as_ref().map(|all| all.join(name));
        GroupOptions { directory, ..self.group.clone() }
    }

    async fn measure_etcd(
        &self,
        name: &str,
        kind: MeasuredFault,
        started: Instant,
    ) -> Result<Option<Arm<EtcdSubject>>, ChaosError> {
        let Some(program) = &self.etcd else { return Ok(None) };
        let directory = self.group.directory.as_ref().map(|all| all.join(format!("etcd-{name}")));
        let subject =
            EtcdSubject::start(self.host, program, directory, kind == MeasuredFault::Isolate);
        Ok(Some(Arm::new(self.host, subject.await?, started)))
    }

    fn new_record(&self, name: &str, kind: MeasuredFault) -> RunRecord {
        RunRecord {
            run: "availability".to_owned(),
            name: name.to_owned(),
            command: self.options.command(kind),
            started_unix_ms: self.host.clock.wall_ms(),
            ..self.build.record()
        }
    }

    fn record_skipped(
        &mut self,
        mut record: RunRecord,
        kind: MeasuredFault,
        why: String,
        started: Instant,
    ) -> Result<(), ChaosError> {
        self.skip(&record.name, why.clone());
        record.faults.push(skipped(kind, Vec::new(), why));
        self.end(record, started)
    }

    /// Prints and records that a measurement was skipped.
    fn skip(&mut self, what: &str, why: String) {
        progress::skipped(what, &why);
        self.report.skipped.push(format!("{what}: {why}"));
    }

    fn end(&mut self, mut record: RunRecord, started: Instant) -> Result<(), ChaosError> {
        record.took_ms = millis_of(self.host.clock.now().since(started));
        self.report.measured.extend(record.availability.iter().cloned());
        self.report.rejoin.extend(record.rejoin.iter().cloned());
        match &self.options.record {
            Some(directory) => record.save(directory).map(drop),
            None => Ok(()),
        }
    }
}

fn skipped(kind: MeasuredFault, targets: Vec<String>, why: String) -> FaultRecord {
    let (fault, injection) = (kind.fault().to_owned(), Injection::Skipped);
    FaultRecord { fault, targets, from_ms: 0, until_ms: None, injection, why }
}
