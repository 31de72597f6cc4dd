use std::collections::{BTreeMap, BTreeSet};

use navarch_proto::api::{InstanceInfo, InstanceState, PoolInfo};

use super::Invariant;
use crate::{checkers::Findings, evidence::Evidence};

/// Checks that, after recovery, the cloud's instances match the instance records and every pool is
/// at its target size.
#[derive(Clone, Copy, Debug)]
pub struct NothingLeaks;

impl Invariant for NothingLeaks {
    fn name(&self) -> &'static str {
        "nothing-leaks"
    }

    fn claim(&self) -> &'static str {
        "after recovery, cloud instances match instance records and pool targets"
    }

    fn check(&self, evidence: &Evidence) -> Findings {
        let mut findings = Findings::default();
        let Evidence {
            machines: Some(machines),
            instances: Some(instances),
            pools: Some(pools),
            ..
        } = evidence
        else {
            return findings;
        };
        let running = |one: &&InstanceInfo| one.state() == InstanceState::Running;
        let running: Vec<_> = instances.iter().filter(running).collect();
        let records: BTreeSet<_> = running.iter().map(|one| &one.provider_ref).collect();
        let ours: BTreeSet<_> = machines.difference(&evidence.strangers).collect();
        for machine in ours.difference(&records) {
            findings
                .violated(format!("cloud instance {machine} has no record in the control plane"));
        }
        for machine in records.difference(&ours) {
            findings.violated(format!(
                "the control plane has a record of {machine}, but the cloud has no such instance"
            ));
        }
        for unmanaged_id in evidence.strangers.difference(machines) {
            findings.violated(format!(
                "instance {unmanaged_id} is not managed by Navarch but was terminated"
            ));
        }
        findings.checked(ours.len() + pools.len());
        let mut by_pool: BTreeMap<&str, u32> = BTreeMap::new();
        for one in &running {
            *by_pool.entry(&one.pool_name).or_default() += 1;
        }
        for pool in pools {
            let PoolInfo { name, target, size, running, occupancy, healthy_nodes, .. } = pool;
            let records = by_pool.get(name.as_str()).copied().unwrap_or(0);
            let counts = [*size, *running, *occupancy, *healthy_nodes, records];
            findings.expect(counts.iter().all(|count| count == target), || {
                format!(
                    "pool {name} has target {target}, but its instance counts (size, running, \
                     occupancy, healthy, records) are {counts:?}"
                )
            });
        }
        for pool in evidence.maxima.keys() {
            let is_there = pools.iter().any(|one| one.name == *pool);
            findings.expect(is_there, || format!("pool {pool} no longer exists"));
        }
        findings.add_statistic(format!("{} instances in {} pools", ours.len(), pools.len()));
        findings
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::Verdict::{self, Held, Unknown, Violated};

    fn verdict_for(machines: &[&str], records: &[&str], target: u32) -> Verdict {
        let record = |&id: &&str| InstanceInfo {
            provider_ref: id.to_owned(),
            pool_name: "a".to_owned(),
            state: InstanceState::Running.into(),
            ..InstanceInfo::default()
        };
        let size = u32::try_from(records.len()).unwrap();
        let pool = PoolInfo {
            name: "a".to_owned(),
            target,
            size,
            running: size,
            occupancy: size,
            healthy_nodes: size,
            ..PoolInfo::default()
        };
        let evidence = Evidence {
            machines: Some(machines.iter().map(|&id| id.to_owned()).collect()),
            strangers: ["theirs".to_owned()].into(),
            instances: Some(records.iter().map(record).collect()),
            pools: Some(vec![pool]),
            ..Evidence::default()
        };
        NothingLeaks.check(&evidence).verdict()
    }

    #[test]
    fn cloud_instances_differing_from_instance_records_or_pool_target_size_is_a_violation() {
        let table: [(&[&str], &[&str], u32, Verdict); 5] = [
            (&["m1", "m2", "theirs"], &["m1", "m2"], 2, Held),
            (&["m1", "m2", "theirs"], &["m1"], 1, Violated),
            (&["m1", "theirs"], &["m1", "m2"], 2, Violated),
            (&["m1", "m2", "theirs"], &["m1", "m2"], 3, Violated),
            (&["m1"], &["m1"], 1, Violated),
        ];
        for (machines, records, target, expected) in table {
            assert_eq!(
                verdict_for(machines, records, target),
                expected,
                "{machines:?} {records:?}"
            );
        }
        let evidence = Evidence { machines: Some(BTreeSet::new()), ..Evidence::default() };
        assert_eq!(NothingLeaks.check(&evidence).verdict(), Unknown);
    }
}
