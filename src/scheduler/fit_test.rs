use navarch_proto::fleet::{LabelValues, NodeShape, Taint};

use crate::{Operator, PoolWork, Requirement, Resources, Toleration, WaitingWork, fit::Fit};

pub(crate) const GPU: &str = "nvidia.com/gpu";

pub(crate) fn amounts(list: &[(&str, u64)]) -> Resources {
    list.iter().map(|(name, amount)| ((*name).to_owned(), *amount)).collect()
}

pub(crate) fn shape() -> NodeShape {
    let label =
        |name: &str, value: &str| (name.to_owned(), LabelValues { values: vec![value.to_owned()] });
    NodeShape {
        resources: amounts(&[(GPU, 8), ("cpu", 96_000), ("memory", 1_000 << 30)]),
        labels: [label("pool", "a"), label("kubernetes.io/arch", "amd64"), label("rack", "7")]
            .into(),
        taints: Vec::new(),
        is_complete: true,
    }
}

pub(crate) fn pool(shape: Option<&NodeShape>) -> PoolWork<'_> {
    PoolWork {
        node_labels: [("pool".to_owned(), "a".to_owned())].into(),
        shapes: shape.into_iter().collect(),
        gpus_per_node: 8,
        max_nodes: 10,
        free_nodes: 10,
        ..PoolWork::default()
    }
}

pub(crate) fn work(count: u32, per_node: &[(&str, u64)]) -> WaitingWork {
    WaitingWork {
        id: "job".to_owned(),
        count,
        nodes: 1,
        per_node: amounts(per_node),
        ..WaitingWork::default()
    }
}

fn answer(pool: &PoolWork<'_>, work: &WaitingWork) -> String {
    match pool.fit(work) {
        Fit::Yes(placement) => format!("yes, on {}", placement.nodes),
        Fit::Unknown => "unknown".to_owned(),
        Fit::No(why) => why,
        Fit::Elsewhere(_) => "elsewhere".to_owned(),
    }
}

#[test]
fn job_fit_for_cpu_and_memory_is_unknown_until_a_node_in_the_pool_reports_its_capacity() {
    let (complete, young) = (shape(), NodeShape { is_complete: false, ..shape() });
    let too_much = "more memory per node (1800Gi) than the pool's 1000Gi";
    let too_many = "more nvidia.com/gpu per node (9) than the pool's 8";
    let absent = "amd.com/gpu, which the pool's nodes do not have";
    for (request, expected) in [
        (&[(GPU, 8)][..], ["yes, on 1"; 3]),
        (&[(GPU, 9)], ["more GPUs per node (9) than the pool's 8", too_many, too_many]),
        (&[(GPU, 1), ("cpu", 96_000)], ["unknown", "yes, on 1", "yes, on 1"]),
        (&[(GPU, 1), ("memory", 1_800 << 30)], ["unknown", too_much, too_much]),
        (&[("amd.com/gpu", 8)], ["unknown", "unknown", absent]),
    ] {
        let found = [None, Some(&young), Some(&complete)]
            .map(|shape| answer(&pool(shape), &work(1, request)));
        assert_eq!(found, expected, "{request:?}");
    }
    let unknown_type = PoolWork { gpus_per_node: 0, ..pool(None) };
    assert_eq!(answer(&unknown_type, &work(1, &[(GPU, 1)])), "unknown");
}

#[test]
fn node_selector_is_matched_against_configured_labels_and_then_observed_node_labels() {
    let shape = shape();
    for (key, operator, value, before, after) in [
        ("pool", Operator::In, "a", "yes, on 1", "yes, on 1"),
        ("pool", Operator::NotIn, "a", "elsewhere", "elsewhere"),
        ("kubernetes.io/arch", Operator::In, "amd64", "unknown", "yes, on 1"),
        (
            "kubernetes.io/arch",
            Operator::In,
            "arm64",
            "unknown",
            "a node with kubernetes.io/arch=arm64",
        ),
        ("rack", Operator::Gt, "6", "elsewhere", "yes, on 1"),
        ("rack", Operator::Lt, "7", "elsewhere", "elsewhere"),
        ("spot", Operator::DoesNotExist, "", "yes, on 1", "yes, on 1"),
        ("metadata.name", Operator::In, "n1", "elsewhere", "elsewhere"),
    ] {
        let term =
            vec![Requirement { key: key.to_owned(), operator, values: vec![value.to_owned()] }];
        let mut work = WaitingWork { node_selector: vec![term], ..work(1, &[(GPU, 1)]) };
        let found = [None, Some(&shape)].map(|shape| answer(&pool(shape), &work));
        assert_eq!(found, [before, after], "{key} {operator:?} {value}");
        work.node_selector.push(Vec::new());
        assert_eq!(answer(&pool(Some(&shape)), &work), "yes, on 1", "one term is enough");
    }
}

#[test]
fn job_fits_a_pool_only_if_it_tolerates_the_taints_of_the_pools_nodes() {
    let taint = Taint { key: "gpu".into(), value: "h100".into(), effect: "NoSchedule".into() };
    let shape = NodeShape { taints: vec![taint], ..shape() };
    for (key, operator, value, effect, fits) in [
        ("gpu", "", "h100", "", true),
        ("", "Exists", "", "", true),
        ("gpu", "Equal", "a100", "", false),
        ("gpu", "Exists", "", "NoExecute", false),
    ] {
        let [key, operator, value, effect] = [key, operator, value, effect].map(str::to_owned);
        let tolerations = vec![Toleration { key, operator, value, effect }];
        let work = WaitingWork { tolerations, ..work(1, &[(GPU, 1)]) };
        let expected = if fits { "yes, on 1" } else { "a node without the taint gpu:NoSchedule" };
        assert_eq!(answer(&pool(Some(&shape)), &work), expected, "{:?}", work.tolerations);
    }
}

#[test]
fn total_gpu_request_of_a_job_is_divided_among_nodes_up_to_the_jobs_node_limit() {
    let shape = shape();
    let spread = |gpus: u64, max_nodes| {
        let work = WaitingWork { total: amounts(&[(GPU, gpus)]), max_nodes, ..work(1, &[]) };
        answer(&pool(Some(&shape)), &work)
    };
    assert_eq!(spread(20, None), "yes, on 3");
    assert_eq!(spread(20, Some(2)), "more nvidia.com/gpu per node (10) than the pool's 8");
    assert_eq!(spread(88, None), "more nodes than the pool's maximum of 10");
}

#[test]
fn job_whose_node_selector_does_not_match_the_pool_is_reported_with_the_missing_label() {
    let equals = |key: &str| Requirement {
        key: key.to_owned(),
        operator: Operator::In,
        values: vec!["a".to_owned()],
    };
    let work = WaitingWork {
        node_selector: vec![vec![equals("pool"), equals("team")]],
        ..work(1, &[(GPU, 1)])
    };
    assert_eq!(answer(&pool(None), &work), "a node with team=a (see workload.node_labels)");
}
