use std::collections::HashMap;

use serde_json::{Value, json};

use super::{job::Job, job_test::job, limits::Limits, qos::Qos};
use crate::WaitingWork;

fn gpus(count: u64) -> Value {
    json!([{ "type": "gres", "name": "gpu", "count": count }, { "type": "mem", "count": 1 }])
}

fn qos(name: &str, flags: &[&str], max: Value) -> Qos {
    serde_json::from_value(json!({ "name": name, "flags": flags, "limits": { "max": max } }))
        .unwrap()
}

fn per_user(name: &str, flags: &[&str], count: u64) -> Qos {
    qos(name, flags, json!({ "tres": { "per": { "user": gpus(count) } } }))
}

fn running(user: &str, gpus: u64) -> Job {
    job(json!({
        "job_state": ["RUNNING"], "nodes": "n1", "qos": "normal", "user_name": user, "account": "lab",
        "tres_alloc_str": format!("cpu=1,node=1,gres/gpu={gpus}"),
    }))
}

/// Applies the QOS to a pending job of the user `a` that needs 8 GPUs.
fn limited(all: &[Qos], running: &[Job], partition: &str, qos: &str) -> WaitingWork {
    let partitions =
        json!([{ "name": "train" }, { "name": "small", "qos": { "assigned": "part" } }]);
    let mut limits = Limits {
        partitions: serde_json::from_value::<Vec<_>>(partitions).unwrap().into(),
        ..Limits::default()
    };
    limits.count_running(all, running);
    let job = job(json!({
        "partition": partition, "qos": qos, "user_name": "a", "account": "lab",
        "tres_req_str": "cpu=1,mem=1000M,node=1,gres/gpu:h100=3,gres/gpu=8",
    }));
    let mut work = job.waits(&HashMap::new(), false);
    limits.apply(&job, &mut work);
    work
}

fn free(work: &WaitingWork) -> Vec<u64> {
    work.quotas.iter().map(|quota| quota.free).collect()
}

#[test]
fn running_jobs_of_a_user_reduce_the_qos_gpu_quota_left_for_that_users_pending_jobs() {
    let all = [per_user("normal", &[], 24)];
    let work = limited(&all, &[running("a", 8), running("b", 16)], "train", "normal");
    assert_eq!((free(&work), work.not_for_machines), (vec![16], None));
    let work = limited(&all, &[running("a", 20)], "train", "normal");
    let why = "room under MaxTRESPerUser=gres/gpu=24 of QOS normal for user a";
    assert_eq!(work.not_for_machines.as_deref(), Some(why));
}

#[test]
fn running_jobs_count_against_both_the_per_account_and_the_total_job_limit_of_a_qos() {
    let unlimited = json!({ "set": false, "infinite": true, "number": 0 });
    let per =
        json!({ "user": unlimited, "account": { "set": true, "infinite": false, "number": 5 } });
    let max = json!({ "jobs": { "active_jobs": { "per": per } }, "active_jobs": { "count": 2 } });
    let work =
        limited(&[qos("normal", &[], max)], &[running("a", 1), running("b", 1)], "train", "normal");
    assert_eq!(free(&work), [3, 0]);
    assert_eq!(work.not_for_machines.as_deref(), Some("room under GrpJobs=2 of QOS normal"));
}

#[test]
fn per_job_qos_gpu_limit_applies_to_each_job_regardless_of_other_running_jobs() {
    let per_job = |count| {
        let all = [qos("normal", &[], json!({ "tres": { "per": { "job": gpus(count) } } }))];
        limited(&all, &[running("a", 8)], "train", "normal")
    };
    assert_eq!((per_job(8).quotas, per_job(8).not_for_machines), (vec![], None));
    assert!(per_job(7).not_for_machines.unwrap().contains("MaxTRESPerJob=gres/gpu=7"));
}

#[test]
fn partition_qos_takes_precedence_unless_the_job_qos_overrides_it() {
    let of = |flags: &[&str], partition| {
        let all = [per_user("normal", flags, 24), per_user("part", &[], 40)];
        free(&limited(&all, &[], partition, "normal"))
    };
    assert_eq!(of(&[], "small"), [40]);
    assert_eq!(of(&["OVERRIDE_PARTITION_QOS"], "small"), [24]);
}

#[test]
fn qos_limit_is_ignored_if_it_is_uncertain_whether_slurm_applies_it_to_the_pending_job() {
    let all =
        [per_user("normal", &[], 4), per_user("part", &[], 4), per_user("share", &["RELATIVE"], 4)];
    assert_eq!(free(&limited(&all, &[], "train", "normal")), [4]);
    for (running, partition, qos) in [
        (vec![running("a", 8)], "train", "normal"),
        (vec![], "train,small", "normal"),
        (vec![], "unlisted", "normal"),
        (vec![], "small", "normal,high"),
        (vec![], "train", "share"),
    ] {
        let work = limited(&all, &running, partition, qos);
        assert_eq!((work.quotas, work.not_for_machines), (vec![], None), "{partition} {qos}");
    }
}
