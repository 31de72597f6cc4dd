use std::sync::Arc;

use navarch_fuzz::Target;
use serde_json::{Value, json};

use super::{
    queued::Queued,
    snapshot::build,
    snapshot_test::{node, pending, read},
    volumes::Storage,
};
use crate::{Demand, demands, fit_test::pool};

const VOLCANO: (&str, &str) = ("annotations", "scheduling.k8s.io/group-name");
const KAI: (&str, &str) = ("annotations", "pod-group-name");
const COSCHEDULING: (&str, &str) = ("labels", "scheduling.x-k8s.io/pod-group");
const JOB_SET: (&str, &str) = ("labels", "jobset.sigs.k8s.io/jobset-name");

/// Returns the unschedulable Pods of the group `llm`, each with its own owner.
fn members((field, key): (&str, &str), count: usize, message: &str) -> Vec<Value> {
    let member = |index: usize| {
        let mut pod = pending(&format!("Job{index}"), "Unschedulable", message);
        pod["metadata"][field][key] = json!("llm");
        pod
    };
    (0..count).map(member).collect()
}

fn demand(pods: &[Value], queued: &Queued) -> Demand {
    let snapshot =
        build(&read(&[node("True", json!({}))]), &read(pods), &Storage::default(), queued, None, 0);
    demands(&snapshot, &[pool(None)]).remove(0)
}

/// Returns the machines for all Pods, and those of each gang.
fn machines(pods: &[Value], queued: &Queued) -> (u32, Vec<u32>) {
    let demand = demand(pods, queued);
    (demand.nodes, demand.gangs.iter().map(|gang| gang.nodes).collect())
}

fn object(name: &str, spec: Value, status: Value) -> Value {
    json!({ "metadata": { "namespace": "web", "name": name }, "spec": spec, "status": status })
}

fn template() -> Value {
    json!({ "spec": pending("Job", "", "")["spec"] })
}

#[test]
fn every_unbound_member_of_a_refused_gang_counts_whatever_its_own_status() {
    let status = |reason: &str| pending("Job", reason, "")["status"].clone();
    let nominated = json!({ "nominatedNodeName": "a" });
    for key in [VOLCANO, KAI, COSCHEDULING, JOB_SET] {
        for other in [status("Schedulable"), status("SchedulerError"), json!({}), nominated.clone()]
        {
            let mut pods = members(key, 4, "");
            pods[..3].iter_mut().for_each(|pod| pod["status"] = other.clone());
            assert_eq!(machines(&pods, &Queued::default()), (4, vec![4]), "{key:?} {other}");
        }
    }
}

#[test]
fn gang_needs_its_declared_size_without_the_members_that_are_bound_or_use_no_devices() {
    let mut pods = members(KAI, 8, "");
    pods[0]["spec"]["nodeName"] = json!("a");
    pods[1]["spec"]["containers"] = json!([{}]);
    let groups = read(&[object("llm", json!({ "minMember": 5 }), json!({}))]);
    assert_eq!(machines(&pods, &Queued::default()), (6, vec![6]));
    assert_eq!(machines(&pods, &Queued { groups, ..Queued::default() }), (6, vec![3]));
    for (message, gangs) in [
        ("8 Pending, 5 minAvailable", vec![3]),
        ("2 pods while 4 are required for gang scheduling.", vec![2]),
        ("8 Pending, 1 minAvailable", vec![]),
    ] {
        pods[7]["status"]["conditions"][0]["message"] = json!(message);
        assert_eq!(machines(&pods, &Queued::default()), (6, gangs), "{message}");
    }
}

#[test]
fn gang_that_cannot_start_as_a_whole_launches_nothing_and_is_listed_once() {
    let mut gated = members(VOLCANO, 4, "");
    gated[0]["status"]["conditions"][0]["reason"] = json!("SchedulingGated");
    let incomplete = "cannot find enough sibling pods, minMember of group: 4.";
    for (pods, why) in [
        (gated, "the removal of its scheduling gates"),
        (members(VOLCANO, 11, ""), "room for a gang of 11 Pods"),
        (members(COSCHEDULING, 3, incomplete), "the rest of its Pods"),
        (members(KAI, 4, "Non-preemptible workload is over quota."), "its queue's quota"),
    ] {
        let found = demand(&pods, &Queued::default());
        assert_eq!((found.nodes, found.not_counted.len()), (0, 1), "{found:?}");
        let expected = format!("Pod group web/llm is waiting for {why}");
        assert!(found.not_counted[0].starts_with(&expected), "{found:?}");
    }
    assert_eq!(demand(&members(COSCHEDULING, 4, incomplete), &Queued::default()).nodes, 4);
}

#[test]
fn jobs_without_pods_are_listed_once_and_launch_nothing() {
    let job = |name: &str, suspend: bool| {
        object(name, json!({ "suspend": suspend, "template": template() }), json!({}))
    };
    let workload = |name: &str, kind: &str, status: &str| {
        let status =
            json!({ "conditions": [{ "type": kind, "status": status, "message": "no quota" }] });
        let mut one = object("w", json!({ "podSets": [{ "template": template() }] }), status);
        one["metadata"]["ownerReferences"] = json!([{ "kind": "Job", "name": name }]);
        one
    };
    let group = |name: &str, resource: &str| {
        object(name, json!({ "minResources": { resource: 8 } }), json!({ "phase": "Pending" }))
    };
    let queued = Queued {
        jobs: read(&[job("a", true), job("b", true), job("c", false)]),
        workloads: read(&[
            workload("b", "QuotaReserved", "False"),
            workload("c", "Admitted", "True"),
        ]),
        groups: read(&[group("d", "nvidia.com/gpu"), group("e", "count/pods")]),
    };
    let found = demand(&[], &queued);
    assert_eq!((found.nodes, found.unknown_fit), (0, 0));
    let expected = [
        "Job web/a is waiting for its resumption (it is suspended)",
        "Job web/b is waiting for admission by Kueue; the scheduler's reason: no quota",
        "Pod group web/d is waiting for its Pods, which have not been created (check that its queue admits it)",
    ];
    assert_eq!(found.not_counted, expected);
}

#[test]
fn fuzz_gangs_and_queued_jobs_need_at_most_one_machine_for_each_pod() {
    const VALUES: [&str; 4] =
        ["4294967295 minAvailable", "0 minAvailable", "Schedulable", "Pending"];
    let group = json!({ "minMember": 2, "minResources": { "nvidia.com/gpu": "8" } });
    let seed = json!([
        members(VOLCANO, 3, "2 minAvailable"),
        object("a", json!({ "suspend": true, "template": template() }), json!({})),
        object("b", json!({ "podSets": [{ "template": template() }] }), json!({})),
        object("llm", group, json!({ "phase": "Pending" })),
    ]);
    let evaluate = |input: &[u8]| {
        let (pods, job, workload, group): (Vec<_>, _, _, _) = serde_json::from_slice(input).ok()?;
        let pods: Vec<_> = pods.into_iter().map(Arc::new).collect();
        let queued = Queued {
            jobs: vec![Arc::new(job)],
            workloads: vec![Arc::new(workload)],
            groups: vec![Arc::new(group)],
        };
        let found =
            demands(&build(&[], &pods, &Storage::default(), &queued, None, 0), &[pool(None)])
                .remove(0);
        assert!(found.nodes as usize <= pods.len());
        Some(found)
    };
    let seed = seed.to_string();
    assert_eq!(evaluate(seed.as_bytes()).unwrap().nodes, 3);
    Target::document("kubernetes-gangs", &VALUES)
        .cases(1_000)
        .seed(seed.as_str())
        .check(|input| drop(evaluate(input)));
}

#[test]
fn pod_in_a_group_of_the_default_scheduler_may_be_part_of_a_gang() {
    for (field, expected) in [("schedulingGroup", true), ("workloadRef", true), ("other", false)] {
        let mut pod = pending("Job", "Unschedulable", "");
        pod["spec"][field] = json!({ "podGroupName": "llm" });
        let snapshot = build(&[], &read(&[pod]), &Storage::default(), &Queued::default(), None, 0);
        assert_eq!(snapshot.waiting[0].gang.is_some(), expected, "{field}");
    }
}
