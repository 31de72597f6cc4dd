use std::collections::HashMap;

use serde_json::{Value, json};

use super::{job::*, limits::Limits};
use crate::{GpuSet, PoolWork, Quota, Snapshot, WaitingWork, demands, fit_test::pool};

pub(super) fn job(fields: Value) -> Job {
    let mut job = json!({
        "job_id": 17, "job_state": ["PENDING"], "state_reason": "Resources", "partition": "train",
        "node_count": { "set": true, "infinite": false, "number": 1 },
    });
    let Value::Object(fields) = fields else { panic!("the job fields must be a JSON object") };
    job.as_object_mut().unwrap().extend(fields);
    serde_json::from_value(job).unwrap()
}

fn waits(fields: Value) -> WaitingWork {
    job(fields).waits(&HashMap::new(), false)
}

#[test]
fn job_occupies_its_nodes_until_all_its_states_are_final() {
    let is_there = |states: Value| {
        let job = job(json!({ "job_state": states, "nodes": "n1" }));
        matches!(job.placement(), Placement::On("n1"))
    };
    assert!(is_there(json!(["RUNNING"])) && is_there(json!(["SUSPENDED"])));
    assert!(is_there(json!(["COMPLETED", "COMPLETING"])) && is_there(json!(["NEW_STATE"])));
    assert!(!is_there(json!(["COMPLETED"])) && !is_there(json!(["NODE_FAIL"])));
}

#[test]
fn only_slurm_jobs_pending_for_lack_of_nodes_count_as_autoscaling_demand() {
    let why = |fields: Value| waits(fields).not_for_machines;
    for reason in ["Resources", "Priority", "ReqNodeNotAvail", "PartitionConfig"] {
        assert_eq!(why(json!({ "state_reason": reason })), None, "{reason}");
    }
    for reason in ["Dependency", "JobHeldUser", "AssocGrpGRES", "BeginTime", "Licenses"] {
        assert_eq!(why(json!({ "state_reason": reason })).as_deref(), Some(reason));
    }
    assert_eq!(why(json!({ "state_reason": "BeginTime", "restart_cnt": 1 })), None, "requeued");
    assert_eq!(why(json!({ "required_nodes": "n7" })).as_deref(), Some("nodes n7"));
    let new = job(json!({ "state_reason": "None" }));
    assert!(new.waits(&HashMap::new(), false).not_for_machines.is_some());
    assert!(
        new.waits(&HashMap::new(), true).not_for_machines.is_none(),
        "a job that was already waiting for machines must still count"
    );
}

#[test]
fn job_array_demand_is_capped_by_its_task_limit() {
    let array = |limit: u64| json!({ "array_job_id": 17, "array_task_string": "3-20%4", "array_max_tasks": limit });
    assert_eq!(waits(array(0)).count, 18);
    assert_eq!(waits(array(4)).count, 4);
    let running = |count| job(array(4)).waits(&HashMap::from([(17, count)]), false);
    assert_eq!((running(3).count, running(3).not_for_machines), (1, None));
    assert_eq!(running(4).not_for_machines.as_deref(), Some("JobArrayTaskLimit"));
}

#[test]
fn slurm_job_is_identified_by_its_squeue_id_and_has_no_end_time_without_a_time_limit() {
    let number = |number: u64| json!({ "set": true, "infinite": false, "number": number });
    let unlimited = json!({ "set": false, "infinite": true, "number": 0 });
    let task = job(json!({
        "array_job_id": number(5), "array_task_id": number(3), "user_name": "ann", "name": "train.sh",
        "time_limit": unlimited, "end_time": number(1_829_684_224),
    }));
    let running = task.work(0, 0);
    assert_eq!([running.id, running.user, running.name], ["job 5_3", "ann", "train.sh"]);
    assert_eq!(task.work(0, 0).ends_by_ms, None);
    let limited = job(json!({ "time_limit": number(5), "end_time": number(300) }));
    assert_eq!(limited.work(0, 0).ends_by_ms, Some(300_000));
}

#[test]
fn slurm_job_resource_requests_are_parsed_into_per_node_and_total_amounts() {
    let gpus = |fields: Value| {
        let work = waits(fields);
        (work.per_node.get("gres/gpu").copied(), work.total.get("gres/gpu").copied())
    };
    assert_eq!(gpus(json!({ "tres_per_job": "gres/gpu:24" })), (None, Some(24)));
    assert_eq!(gpus(json!({ "tres_per_node": "gres/gpu:h100:4" })), (Some(4), None));
    assert_eq!(gpus(json!({ "tres_per_task": "gres/gpu=2", "tasks": 8 })), (Some(2), Some(16)));
    assert_eq!(gpus(json!({ "tres_per_job": "license/x=9" })), (None, None));
    let work = waits(json!({
        "tres_per_job": "gres/gpu:2", "cpus": 1, "cpus_per_tres": "gres/gpu:3", "memory_per_cpu": 100,
    }));
    assert_eq!((work.total["cpu"], work.total["memory"]), (6_000, 600 << 20));
}

#[test]
fn exclusive_job_is_recognized_in_every_api_version() {
    assert!(waits(json!({ "shared": ["none"], "exclusive": ["true"] })).is_exclusive);
    assert!(waits(json!({ "shared": [], "exclusive": "NODE" })).is_exclusive);
    assert!(!waits(json!({ "shared": null, "exclusive": "NO" })).is_exclusive);
}

#[test]
fn jobs_blocked_by_partition_limits_reservations_or_licenses_add_no_autoscaling_demand() {
    fn list<T: serde::de::DeserializeOwned>(items: Value) -> std::sync::Arc<[T]> {
        serde_json::from_value::<Vec<T>>(items).unwrap().into()
    }
    let mut limits = Limits {
        partitions: list(json!([
            { "name": "train", "maximums": { "nodes": 2 }, "partition": { "state": ["UP"] } },
            { "name": "wide", "partition": { "state": ["UP"] } },
        ])),
        licenses: list(json!([{ "LicenseName": "x", "Free": 0, "Used": 4 }])),
        reservations: list(json!([
            { "name": "fixed", "node_list": "n1" }, { "name": "flex", "node_list": "n1", "flags": ["FLEX"] },
        ])),
        ..Limits::default()
    };
    // Slurm's license count includes three licenses of jobs that started after the job listing.
    limits.count_running(
        &[],
        &[job(json!({ "job_state": ["RUNNING"], "nodes": "n1", "licenses": "x" }))],
    );
    let limited = |fields: Value| {
        let mut work = waits(fields.clone());
        limits.apply(&job(fields), &mut work);
        work
    };
    let large = json!({ "node_count": 3, "state_reason": "PartitionNodeLimit" });
    assert!(limited(large).not_for_machines.unwrap().contains("MaxNodes of partition train"));
    let either = limited(json!({ "node_count": 3, "partition": "train,wide" }));
    assert_eq!((either.partitions, either.not_for_machines), (vec!["wide".to_owned()], None));
    let reserved = limited(json!({ "resv_name": "fixed" }));
    assert_eq!(reserved.not_for_machines.as_deref(), Some("reservation fixed"));
    assert_eq!(limited(json!({ "resv_name": "flex" })).not_for_machines, None);
    let licensed = limited(json!({ "licenses": "x:2" }));
    let quota = Quota { name: "license x".to_owned(), free: 3, per_job: 2 };
    assert_eq!((licensed.quotas, licensed.not_for_machines), (vec![quota], None));
    assert_eq!(
        limited(json!({ "licenses": "x:4" })).not_for_machines.as_deref(),
        Some("license x")
    );
}

#[test]
fn exclusive_partition_is_recognized_in_every_api_version() {
    for (jobs, mode, expected) in [
        (0, None, true),
        (1, None, false),
        (0, Some("NO"), false),
        (0, Some("USER"), false),
        (0, Some("NODE"), true),
        (0, Some("TOPO"), true),
    ] {
        let partition = json!({
            "name": "train", "maximums": { "oversubscribe": { "jobs": jobs } },
            "partition": { "exclusive": mode },
        });
        let partitions = [serde_json::from_value(partition).unwrap()].into();
        let mut work = waits(json!({}));
        Limits { partitions, ..Limits::default() }.apply(&job(json!({})), &mut work);
        assert_eq!(work.is_exclusive, expected, "{jobs} {mode:?}");
    }
}

#[test]
fn signal_addresses_one_task_of_an_array_and_all_components_of_a_heterogeneous_job() {
    for (fields, id, handle) in [
        (json!({ "array_job_id": 0, "het_job_id": 0 }), "job 17", "17"),
        (json!({ "array_job_id": 17, "array_task_id": 9 }), "job 17_9", "17_9"),
        (json!({ "array_job_id": 16, "array_task_id": 0 }), "job 16_0", "17"),
        (json!({ "het_job_id": 16 }), "job 16", "16"),
    ] {
        let work = job(fields).work(0, 0);
        assert_eq!((&*work.id, &*work.handle), (id, handle));
    }
}

#[test]
fn heterogeneous_job_gets_machines_for_all_of_its_components_or_for_none() {
    let part = |id: u64, partition: &str, nodes: u32| {
        waits(json!({ "het_job_id": id, "partition": partition, "node_count": nodes }))
    };
    let held = |work| WaitingWork { not_for_machines: Some("PartitionDown".to_owned()), ..work };
    let quota = Quota { name: "QOS".to_owned(), free: 3, per_job: 1 };
    let limited = |id| WaitingWork { quotas: vec![quota.clone()], ..part(id, "a", 1) };
    let pools = ["a", "b"].map(|partition| PoolWork { partition, ..pool(None) });
    for (mut waiting, expected) in [
        (vec![part(1, "a", 1), part(1, "a", 1)], [2, 0]),
        (vec![part(1, "a", 2), part(1, "a", 3)], [5, 0]),
        (vec![part(1, "a", 2), part(1, "b", 3)], [2, 3]),
        (vec![part(1, "a", 2), part(1, "other", 3)], [2, 0]),
        (vec![part(1, "a", 2), held(part(1, "other", 3))], [0, 0]),
        (vec![part(1, "a", 6), part(1, "a", 6)], [0, 0]),
        (vec![part(1, "a", 2), part(1, "b", 11)], [0, 0]),
        (vec![limited(1), limited(1), limited(3), limited(3)], [2, 0]),
    ] {
        join_components(&mut waiting);
        let snapshot = Snapshot { waiting, ..Snapshot::default() };
        for (demand, nodes) in demands(&snapshot, &pools).iter().zip(expected) {
            let together = demand.gangs.first().map_or(0, |gang| gang.nodes);
            assert_eq!((demand.nodes, together), (nodes, nodes), "{snapshot:?}");
        }
    }
}

#[test]
fn gres_index_does_not_name_a_gpu() {
    let job = json!({
        "job_id": 7, "job_state": ["RUNNING"], "tres_alloc_str": "cpu=1", "start_time": 5,
        "gres_detail": ["gpu:h100:2(IDX:0-1)"], "step_id": { "sluid": "sEKNKTV3WPV500" },
    });
    let work = serde_json::from_value::<Job>(job).unwrap().work(0, 0);
    assert_eq!(work.cgroups().collect::<Vec<_>>(), ["7", "sEKNKTV3WPV500"]);
    assert_eq!((work.gpus, work.gpu_set, work.started_ms), (2, GpuSet::Unknown, 5_000));
}
