use std::{collections::BTreeMap, slice, time::Duration};

use turmoil::Sim;

use super::{
    cloud::CloudModel,
    fault::{Fault, FaultKind},
    partial_faults,
    replica::{Replica, SYNC_TIME},
    trace::Trace,
};
use crate::{
    record::{FaultRecord, Injection},
    report::millis_of,
};

/// Name of the simulated host that runs all agents.
pub(super) const NODES: &str = "nodes";
pub(super) const CLIENTS: &str = "clients";

/// Maximum message latency on a healthy network. The minimum is 1 ms.
pub(super) const LATENCY: Duration = Duration::from_millis(4);
/// Maximum message latency during the slow network fault.
const SLOW_LATENCY: Duration = Duration::from_millis(250);
/// Interval at which a flapping link switches between delaying and delivering messages.
const FLAP: Duration = Duration::from_millis(300);
/// Interval between clock jumps during the fault that moves a clock back and forth.
const STROBE: Duration = Duration::from_millis(700);
/// Size of a clock jump: one hour, in milliseconds.
const JUMP_MS: i64 = 3_600_000;
/// How long a replica stays down in a rolling restart or after a disk failure.
const DOWNTIME: Duration = Duration::from_secs(1);
/// Number of instances that the cloud terminates when a fault that affects launches starts. This
/// forces Navarch to launch instances during the fault.
const RECLAIMED_BY_LAUNCH_FAULT: usize = 2;
/// Latency of a sync on a slow disk.
const SLOW_SYNC: Duration = Duration::from_millis(400);

/// A scheduled change to a host, a link or the cloud.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Crash(usize),
    Restart(usize),
    /// Restarts a replica on a build that supports all feature levels.
    Upgrade(usize),
    /// Restores all links.
    RestoreLinks,
    /// Starts or stops holding back a replica's messages to its peers. Held messages are delayed,
    /// not lost.
    Hold(usize, bool),
    /// Sets a replica's wall clock offset, in milliseconds.
    Wall(usize, i64),
    SyncTime(usize, Duration),
    RefuseSyncs(usize, bool),
    /// Ends the partial faults of all replicas.
    EndPartialFaults,
    /// Clears all cloud faults and makes the cloud reachable again.
    ClearCloud,
}

/// The simulated hosts and their scheduled faults.
pub(super) struct SimCluster<'a> {
    pub(super) sim: Sim<'a>,
    replicas: Vec<Replica>,
    cloud_model: CloudModel,
    trace: Trace,
    /// Pending actions, keyed by due time and a sequence number that orders simultaneous actions.
    agenda: BTreeMap<(Duration, usize), Action>,
    acts: usize,
    records: Vec<FaultRecord>,
    violations: Vec<String>,
}

impl<'a> SimCluster<'a> {
    pub(super) fn new(
        sim: Sim<'a>,
        replicas: Vec<Replica>,
        cloud_model: CloudModel,
        trace: Trace,
    ) -> Self {
        Self {
            sim,
            replicas,
            cloud_model,
            trace,
            agenda: BTreeMap::new(),
            acts: 0,
            records: Vec::new(),
            violations: Vec::new(),
        }
    }

    /// Schedules each replica's upgrade at the corresponding time.
    pub(super) fn plan_upgrades(&mut self, times: &[Duration]) {
        times.iter().enumerate().for_each(|(index, &at)| self.plan(at, Action::Upgrade(index)));
    }

    /// Advances one tick: applies due actions, crashes replicas that hit fatal errors, and runs all
    /// hosts.
    pub(super) fn step(&mut self) -> Result<(), String> {
        let now = self.sim.elapsed();
        while let Some(entry) = self.agenda.first_entry().filter(|entry| entry.key().0 <= now) {
            let act = entry.remove();
            self.apply(act);
        }
        self.handle_stopped_replicas(now);
        self.sim.step().map(drop).map_err(|error| error.to_string())
    }

    /// Crashes replicas for which a check has requested that, and those that hit a fatal error, which
    /// restart with a working disk. Any other stop is a violation.
    fn handle_stopped_replicas(&mut self, now: Duration) {
        for index in 0..self.replicas.len() {
            let replica = &self.replicas[index];
            if replica.take_died() {
                self.apply(Action::Crash(index));
                self.apply(Action::RefuseSyncs(index, false));
                self.plan(now + DOWNTIME, Action::Restart(index));
            } else if let Some(downtime) = replica.take_crash_request() {
                self.apply(Action::Crash(index));
                self.plan(now + downtime, Action::Restart(index));
            } else if let Some(stopped) = replica.take_stopped() {
                self.violations.push(format!("{} stopped unexpectedly: {stopped}", replica.name));
                self.plan(now + DOWNTIME, Action::Restart(index));
            }
        }
    }

    /// Injects a fault, or records it as skipped if there is no leader.
    pub(super) fn start_fault(&mut self, fault: &Fault) {
        let now = self.sim.elapsed();
        let record = |targets: Vec<String>, injection, why: &str| FaultRecord {
            fault: fault.kind.name(),
            targets,
            from_ms: millis_of(now),
            until_ms: Some(millis_of(fault.until)),
            injection,
            why: why.to_owned(),
        };
        let Some(leader) = self.replicas.iter().position(Replica::leads) else {
            self.trace
                .log_at(now, format_args!("{}: skipped because there is no leader", fault.kind));
            self.records.push(record(
                Vec::new(),
                Injection::Skipped,
                "there was no leader at that time",
            ));
            return;
        };
        let targets = self.inject(fault, leader);
        self.trace.log_at(now, format_args!("{} injected into {targets:?}", fault.kind));
        self.records.push(record(targets, Injection::Injected, ""));
    }

    fn inject(&mut self, fault: &Fault, leader: usize) -> Vec<String> {
        let count = self.replicas.len();
        let follower = (leader + 1) % count;
        match fault.kind {
            FaultKind::KillLeader => self.crash(&[leader], fault),
            FaultKind::KillFollower => self.crash(&[follower], fault),
            FaultKind::KillMajority => {
                let victims: Vec<_> = (0..=count / 2).map(|step| (leader + step) % count).collect();
                self.crash(&victims, fault)
            }
            FaultKind::KillAll => self.crash(&(0..count).collect::<Vec<_>>(), fault),
            FaultKind::RollingRestart => self.restart_in_turn(fault.from),
            FaultKind::SyncFailure => {
                self.apply(Action::RefuseSyncs(leader, true));
                // A failed sync normally crashes the replica, which restarts with a working disk.
                // An idle replica may never sync, so the fault is also cleared at its end time.
                self.plan(fault.until, Action::RefuseSyncs(leader, false));
                vec![self.name(leader)]
            }
            FaultKind::SlowDisk => {
                self.apply(Action::SyncTime(leader, SLOW_SYNC));
                self.plan(fault.until, Action::SyncTime(leader, SYNC_TIME));
                vec![self.name(leader)]
            }
            FaultKind::HungDisk
            | FaultKind::AllDisksSlow
            | FaultKind::MissingDirectory
            | FaultKind::InboundBlocked
            | FaultKind::LargePacketsDropped => self.impair(fault),
            FaultKind::ClockForward | FaultKind::ClockBack | FaultKind::ClockStrobe => {
                self.shift_clock(fault, leader);
                vec![self.name(leader)]
            }
            FaultKind::CloudOnly
            | FaultKind::RestlessCloud
            | FaultKind::NoCapacity
            | FaultKind::StaleList
            | FaultKind::SoldDead
            | FaultKind::NeverBoots
            | FaultKind::CloudRefuses
            | FaultKind::ReusedIds
            | FaultKind::OddListing => self.break_cloud(fault, leader),
            FaultKind::IsolateLeader
            | FaultKind::LeaderInMinority
            | FaultKind::Bridge
            | FaultKind::OneWay
            | FaultKind::LeaderFollower
            | FaultKind::ClientsOnly
            | FaultKind::NodesOnly
            | FaultKind::SlowNetwork
            | FaultKind::Flapping => self.cut(fault, leader),
        }
    }

    fn break_cloud(&mut self, fault: &Fault, leader: usize) -> Vec<String> {
        self.cloud_model.set_fault(fault.kind.cloud_fault());
        if FaultKind::LAUNCH_FAULTS.contains(&fault.kind) {
            self.cloud_model.reclaim_some(RECLAIMED_BY_LAUNCH_FAULT);
        }
        self.cloud_model.set_request_faults(fault.kind.cloud_faults().to_vec());
        self.cloud_model.cut_off(leader, fault.kind == FaultKind::CloudOnly);
        self.plan(fault.until, Action::ClearCloud);
        vec!["cloud".to_owned(), self.name(leader)]
    }

    /// Starts a partial fault on a replica that the fault's start time selects.
    fn impair(&mut self, fault: &Fault) -> Vec<String> {
        let victim = usize::try_from(millis_of(fault.from)).unwrap_or(0) % self.replicas.len();
        self.plan(fault.until, Action::EndPartialFaults);
        partial_faults::start(fault.kind, &self.replicas, victim)
    }

    fn crash(&mut self, victims: &[usize], fault: &Fault) -> Vec<String> {
        for &victim in victims {
            self.apply(Action::Crash(victim));
            self.plan(fault.until, Action::Restart(victim));
        }
        victims.iter().map(|&victim| self.name(victim)).collect()
    }

    fn restart_in_turn(&mut self, from: Duration) -> Vec<String> {
        let mut at = from;
        for index in 0..self.replicas.len() {
            self.plan(at, Action::Crash(index));
            self.plan(at + DOWNTIME, Action::Restart(index));
            at += DOWNTIME * 3;
        }
        self.replicas.iter().map(|replica| replica.name.clone()).collect()
    }

    fn shift_clock(&mut self, fault: &Fault, leader: usize) {
        match fault.kind {
            FaultKind::ClockForward => self.apply(Action::Wall(leader, JUMP_MS)),
            FaultKind::ClockBack => self.apply(Action::Wall(leader, -JUMP_MS)),
            _ => {
                let mut at = fault.from;
                let mut ahead = true;
                while at < fault.until {
                    self.plan(at, Action::Wall(leader, if ahead { JUMP_MS } else { -JUMP_MS }));
                    ahead = !ahead;
                    at += STROBE;
                }
            }
        }
        self.plan(fault.until, Action::Wall(leader, 0));
    }

    fn cut(&mut self, fault: &Fault, leader: usize) -> Vec<String> {
        let count = self.replicas.len();
        let leads = self.name(leader);
        let others: Vec<String> =
            (0..count).filter(|&index| index != leader).map(|index| self.name(index)).collect();
        let all: Vec<String> = self.replicas.iter().map(|replica| replica.name.clone()).collect();
        self.plan(fault.until, Action::RestoreLinks);
        match fault.kind {
            FaultKind::IsolateLeader => {
                self.part(slice::from_ref(&leads), &others);
                self.part(slice::from_ref(&leads), &[NODES.to_owned(), CLIENTS.to_owned()]);
            }
            FaultKind::LeaderInMinority => self.part(slice::from_ref(&leads), &others),
            FaultKind::Bridge => self.part(&others[..1], &others[1..]),
            FaultKind::OneWay => {
                for other in &others {
                    self.sim.partition_oneway(leads.as_str(), other.as_str());
                }
            }
            FaultKind::LeaderFollower => self.part(slice::from_ref(&leads), &others[..1]),
            FaultKind::ClientsOnly => self.part(&all, &[CLIENTS.to_owned()]),
            FaultKind::NodesOnly => self.part(&all, &[NODES.to_owned()]),
            FaultKind::SlowNetwork => self.set_latency(SLOW_LATENCY),
            _ => {
                let mut at = fault.from;
                let mut held = true;
                while at < fault.until {
                    self.plan(at, Action::Hold(leader, held));
                    held = !held;
                    at += FLAP;
                }
            }
        }
        vec![leads]
    }

    fn part(&mut self, ones: &[String], others: &[String]) {
        for one in ones {
            for other in others {
                self.sim.partition(one.as_str(), other.as_str());
            }
        }
    }

    fn set_latency(&mut self, most: Duration) {
        let names: Vec<_> = self.replicas.iter().map(|replica| replica.name.clone()).collect();
        for (number, one) in names.iter().enumerate() {
            for other in &names[number + 1..] {
                self.sim.set_link_max_message_latency(one.as_str(), other.as_str(), most);
            }
        }
    }

    fn plan(&mut self, at: Duration, act: Action) {
        self.acts += 1;
        self.agenda.insert((at, self.acts), act);
    }

    fn apply(&mut self, act: Action) {
        let now = self.sim.elapsed();
        match act {
            Action::Crash(index) => {
                self.trace.log_at(now, format_args!("{} crashes", self.name(index)));
                self.sim.crash(self.name(index).as_str());
                self.replicas[index].crashed();
            }
            Action::Restart(index) => {
                self.trace.log_at(now, format_args!("{} restarts", self.name(index)));
                self.sim.bounce(self.name(index).as_str());
            }
            Action::Upgrade(index) => {
                self.replicas[index].set_feature_level(u32::MAX);
                self.apply(Action::Crash(index));
                self.plan(now + DOWNTIME, Action::Restart(index));
            }
            Action::RestoreLinks => self.restore_links(),
            Action::Hold(index, held) => self.hold(index, held),
            Action::Wall(index, wrong_by_ms) => self.replicas[index].set_wall_ms(wrong_by_ms),
            Action::SyncTime(index, time) => self.replicas[index].disk().set_sync_time(time),
            Action::RefuseSyncs(index, refuses) => {
                let kind = refuses.then_some(std::io::ErrorKind::Other);
                self.replicas[index].disk().refuse_syncs(kind);
            }
            Action::EndPartialFaults => partial_faults::end(&self.replicas),
            Action::ClearCloud => {
                self.cloud_model.set_request_faults(Vec::new());
                self.cloud_model.set_fault(None);
                (0..self.replicas.len()).for_each(|index| self.cloud_model.cut_off(index, false));
            }
        }
    }

    fn hold(&mut self, index: usize, held: bool) {
        let name = self.name(index);
        for other in self.replicas.iter().filter(|other| other.index != index) {
            match held {
                true => self.sim.hold(name.as_str(), other.name.as_str()),
                false => self.sim.release(name.as_str(), other.name.as_str()),
            }
        }
    }

    fn restore_links(&mut self) {
        let now = self.sim.elapsed();
        self.trace.log_at(now, format_args!("all links are restored"));
        let mut names: Vec<_> = self.replicas.iter().map(|replica| replica.name.clone()).collect();
        names.extend([NODES.to_owned(), CLIENTS.to_owned()]);
        for (number, one) in names.iter().enumerate() {
            for other in &names[number + 1..] {
                self.sim.release(one.as_str(), other.as_str());
                self.sim.repair(one.as_str(), other.as_str());
            }
        }
        self.set_latency(LATENCY);
    }

    /// Applies all pending actions immediately and clears every fault.
    pub(super) fn heal_all(&mut self) {
        for act in std::mem::take(&mut self.agenda).into_values() {
            self.apply(act);
        }
        (0..self.replicas.len()).for_each(|index| self.apply(Action::Wall(index, 0)));
        self.restore_links();
        self.apply(Action::ClearCloud);
    }

    fn name(&self, index: usize) -> String {
        self.replicas[index].name.clone()
    }

    /// Returns the fault records, and the violations caused by unexpected replica stops.
    pub(super) fn into_findings(self) -> (Vec<FaultRecord>, Vec<String>) {
        (self.records, self.violations)
    }
}
