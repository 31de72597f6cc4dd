//! The problems of the replica group that need an operator.

use std::time::Duration;

use navarch_analysis::{Problem, ProblemKind, last_known_problem};
use navarch_cluster::{GroupStatus, ReplicaState, ReplicaStatus, Vitals};
use navarch_fleet::{FleetState, LogTime};

use crate::FleetStore;

/// How long a problem must last. Hashes arrive one by one, and a disk can stall briefly.
const UNHEALTHY_FOR: Duration = Duration::from_mins(1);
/// How long a replica must be unreachable or behind. That covers a reboot of its machine.
const ABSENT_FOR: Duration = Duration::from_mins(15);
/// A certificate is a problem from 14 days before it expires.
const EXPIRES_WITHIN_MS: u64 = 14 * 24 * 3_600_000;
/// It is critical in the last 2 days, which may be a weekend.
const URGENT_WITHIN_MS: u64 = 2 * 24 * 3_600_000;
/// A disk is a problem once its free space is below both of these.
const MIN_FREE_BYTES: u64 = 1 << 30;
const MIN_FREE_PERCENT: u64 = 15;

const NEXT: &str = "navarch replica list";

impl FleetStore {
    /// Returns the problems that the leader sees.
    #[doc(hidden)]
    pub fn group_problems(&self, fleet: &FleetState, now: LogTime) -> Vec<Problem> {
        if let Some(text) = self.superseded() {
            return vec![Problem::new(ProblemKind::Superseded, "", text, NEXT)];
        }
        let status = self.consensus().group_status();
        status.map(|status| of_group(fleet, &status, now)).unwrap_or_default()
    }
}

fn of_group(fleet: &FleetState, status: &GroupStatus, now: LogTime) -> Vec<Problem> {
    let mismatch = status.state_mismatch.as_ref().map(|text| {
        Problem::new(ProblemKind::StateMismatch, "", text, NEXT).alert_after(UNHEALTHY_FOR)
    });
    let replicas = status.replicas.iter().filter_map(|one| of_replica(fleet, one));
    let mut all: Vec<_> = replicas.chain(mismatch).collect();
    for ReplicaStatus { name, vitals, .. } in &status.replicas {
        let vitals = vitals.unwrap_or_default();
        all.extend(full_disk(fleet, name, vitals));
        all.extend(expiring_certificate(fleet, name, vitals, now));
    }
    // During a rejoin, two members have the same name.
    all.sort_by(|one, other| one.key.cmp(&other.key));
    all.dedup_by(|one, other| one.key == other.key);
    all
}

fn of_replica(fleet: &FleetState, replica: &ReplicaStatus) -> Option<Problem> {
    let ReplicaStatus { name, state, problem, .. } = replica;
    let problem = Problem::of_replica(name, state.as_str(), problem);
    match state {
        ReplicaState::Live => None,
        ReplicaState::Unknown => last_known_problem(fleet, &problem.key),
        ReplicaState::Unhealthy => Some(problem.alert_after(UNHEALTHY_FOR)),
        ReplicaState::Behind | ReplicaState::Unreachable => Some(problem.alert_after(ABSENT_FOR)),
    }
}

fn full_disk(fleet: &FleetState, name: &str, vitals: Vitals) -> Option<Problem> {
    let text = format!("the disk of replica {name} is almost full; free space or enlarge it");
    let problem = Problem::new(ProblemKind::Disk, name, text, "navarch replica list -o wide");
    if vitals.disk_size_bytes == 0 {
        return last_known_problem(fleet, &problem.key);
    }
    let least = MIN_FREE_BYTES.min(vitals.disk_size_bytes / 100 * MIN_FREE_PERCENT);
    (vitals.disk_free_bytes < least).then(|| problem.alert_after(UNHEALTHY_FOR))
}

fn expiring_certificate(
    fleet: &FleetState,
    name: &str,
    vitals: Vitals,
    now: LogTime,
) -> Option<Problem> {
    let seconds = u64::try_from(vitals.certificate_ends).unwrap_or(0);
    let ends = LogTime::from_ms(seconds.saturating_mul(1_000));
    let text = format!(
        "a certificate of replica {name} is valid only until {}; replace it",
        ends.to_timestamp()
    );
    let stages = [
        (ProblemKind::CertificateUrgent, URGENT_WITHIN_MS),
        (ProblemKind::Certificate, EXPIRES_WITHIN_MS),
    ];
    stages.into_iter().find_map(|(kind, within_ms)| {
        let problem = Problem::new(kind, name, &text, "navarch replica list -o json");
        if vitals == Vitals::default() {
            return last_known_problem(fleet, &problem.key);
        }
        (seconds > 0 && ends < now.plus_ms(within_ms)).then_some(problem)
    })
}

#[cfg(test)]
mod tests {
    use navarch_cluster::{ReplicaId, Role};

    use super::*;

    fn replica(name: &str, state: ReplicaState, problem: &str) -> ReplicaStatus {
        ReplicaStatus {
            id: ReplicaId(1),
            name: name.to_owned(),
            address: String::new(),
            public_address: String::new(),
            store_id: String::new(),
            build: None,
            vitals: None,
            role: Role::Follower,
            voter: true,
            matched: None,
            lag: None,
            last_contact: None,
            state,
            problem: problem.to_owned(),
        }
    }

    #[test]
    fn full_disk_and_expiring_certificate_are_problems_but_unknown_values_are_not() {
        for (free_mib, size_mib, days, expected) in [
            (0, 0, 0, ""),
            (2_000, 900_000, 15, ""),
            (500, 1_000, 0, ""),
            (0, 10_000, 15, "disk/a"),
            (1_000, 10_000, 13, "certificate/a disk/a"),
            (2_000, 10_000, 1, "certificate-urgent/a"),
        ] {
            let vitals = Some(Vitals {
                disk_free_bytes: free_mib << 20,
                disk_size_bytes: size_mib << 20,
                certificate_ends: days * 86_400,
            });
            let replicas = vec![ReplicaStatus { vitals, ..replica("a", ReplicaState::Live, "") }];
            let status = GroupStatus { replicas, ..Default::default() };
            let problems = of_group(&FleetState::default(), &status, LogTime::default());
            let keys: Vec<_> = problems.iter().map(|one| one.key.as_str()).collect();
            assert_eq!(keys.join(" "), expected);
        }
    }

    #[test]
    fn each_replica_that_is_not_live_is_one_problem_and_an_unknown_state_decides_nothing() {
        let replicas = vec![
            replica("a", ReplicaState::Live, ""),
            replica("b", ReplicaState::Unhealthy, "its disk hangs"),
            replica("c", ReplicaState::Unreachable, ""),
            replica("d", ReplicaState::Unknown, ""),
            replica("c", ReplicaState::Behind, ""),
        ];
        let status = GroupStatus {
            replicas,
            state_mismatch: Some("differs".to_owned()),
            ..Default::default()
        };
        let problems = of_group(&FleetState::default(), &status, LogTime::default());
        let found: Vec<_> =
            problems.iter().map(|one| (&*one.key, &*one.text, one.lasting)).collect();
        let expected = [
            ("replica/b/not-live", "replica b is unhealthy: its disk hangs", UNHEALTHY_FOR),
            ("replica/c/not-live", "replica c is unreachable", ABSENT_FOR),
            ("state-mismatch", "differs", UNHEALTHY_FOR),
        ];
        assert_eq!(found, expected);
    }
}
