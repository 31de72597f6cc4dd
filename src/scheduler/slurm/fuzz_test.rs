use std::collections::HashMap;

use navarch_fuzz::Target;

use super::{host_list, job::Job, limits::Limits, node::Node};

const WORDS: [&str; 10] = [
    "\"set\":true",
    "\"number\":18446744073709551615",
    "gres/gpu:4294967295",
    "1-4294967295:0%1",
    "n[1-99999],",
    "PENDING",
    "RUNNING",
    "null",
    "[",
    "]",
];

#[test]
fn fuzz_slurm_node_and_job_parsing_never_panics() {
    let node = r#"{"name":"n1","state":["MIXED","DRAIN"],"reason":"navarch: x","instance_id":"i-1","partitions":["train"]}"#;
    let job = r#"{"job_id":17,"job_state":["PENDING"],"nodes":"n[1-2]","array_job_id":{"set":true,"infinite":false,"number":17},
        "array_task_string":"1-20%4","array_max_tasks":4,"state_reason":"Resources","tres_per_task":"gres/gpu=1","tasks":16,
        "node_count":{"set":true,"infinite":false,"number":2},"end_time":18446744073709551615,"time_limit":1}"#;
    let target = Target::text("slurm-answer", &WORDS).seed(node).seed(job).seed("n[1-2,5]r[01-03]");
    target.check(|text| {
        let _ =
            serde_json::from_slice::<Node>(text).map(|node| node.describe(&["NHC:".to_owned()]));
        if let Ok(job) = serde_json::from_slice::<Job>(text) {
            let work = job.waits(&HashMap::from([(17, u32::MAX)]), true);
            assert!(work.count > 0 && work.nodes > 0);
            let _ = (job.placement(), job.work(0, job.total_gpus()), job.ended());
        }
        let list = String::from_utf8_lossy(text);
        if let Ok(names) = host_list::expand(&list) {
            assert!(
                names.iter().all(|name| !name.is_empty()),
                "{list:?} expanded to an empty node name"
            );
        }
        let _ = host_list::count_tasks(&list);
    });
}

#[test]
fn fuzz_slurm_limits_are_applied_without_panic() {
    const VALUES: [&str; 6] = ["RELATIVE", "DOWN", "p,p", "l:99999P,l", "gpu:no_consume(", "a|&"];
    let seed = r#"[[{"job_id":1,"job_state":["RUNNING"],"nodes":"n","partition":"p","qos":"q",
        "licenses":"l:1,l:2","tres_alloc_str":"cpu=4"},
        {"job_id":2,"job_state":["PENDING"],"state_reason":"Resources","partition":"p","qos":"q","licenses":"l:1",
        "tres_req_str":"cpu=4","tres_per_node":"gres/gpu:h:8","features":"a&b|c","cpus":4,"memory_per_cpu":9}],
        {"name":"p","maximums":{"nodes":4,"time":9},"partition":{"state":["UP"]}},
        {"LicenseName":"l","Free":5,"Used":3},
        {"name":"q","flags":["x"],"limits":{"max":{"tres":{"total":[{"type":"cpu","count":16}]}}}}]"#;
    let evaluate = |input: &[u8]| {
        let (jobs, partition, license, qos): ([Job; 2], _, _, _) =
            serde_json::from_slice(input).ok()?;
        let (partitions, licenses) = (vec![partition].into(), vec![license].into());
        let mut limits = Limits { partitions, licenses, ..Limits::default() };
        limits.count_running(&[qos], &jobs);
        let mut work = jobs[1].waits(&HashMap::new(), true);
        limits.apply(&jobs[1], &mut work);
        Some(work.quotas)
    };
    assert_eq!(evaluate(seed.as_bytes()).unwrap().len(), 2);
    Target::document("slurm-limits", &VALUES)
        .cases(1_000)
        .seed(seed)
        .check(|input| drop(evaluate(input)));
}
