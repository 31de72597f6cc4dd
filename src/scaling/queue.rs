use navarch_proto::fleet::Queue;
use navarch_util::counted;

use super::{
    decision::Decision,
    view::{PoolView, with_origin},
};

/// Targets the queue depth (pending and running jobs) divided by `jobs_per_node`, rounded up. If
/// `jobs_per_node` is 0, the target is kept.
pub(super) fn decide(queue: &Queue, view: &PoolView) -> Decision {
    let per_node = queue.jobs_per_node;
    let Some(depth) = view.queue_depth else {
        let missing = with_origin("no recent queue depth data", &view.origins.queue_depth);
        return Decision::no_data(view, &missing);
    };
    if per_node == 0 {
        return Decision::demand(view, view.target, "`jobs_per_node` is 0");
    }
    let needed = depth.div_ceil(per_node);
    // The two values can be of different ages.
    let pending = view.pending_jobs.filter(|pending| *pending <= depth);
    let depth = with_origin(&format!("queue depth {depth}"), &view.origins.queue_depth);
    let pending = match pending {
        Some(pending) => {
            let waiting = format!(", {pending} of them waiting");
            with_origin(&waiting, &view.origins.pending_jobs)
        }
        None => String::new(),
    };
    let (nodes, jobs) = (counted(needed, "node"), counted(per_node, "job"));
    let metrics = format!("{depth}{pending}: {nodes} at {jobs} per node");
    Decision::demand(view, needed, &metrics)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Cause, Limits};

    fn view(target: u32, queue_depth: Option<u32>) -> PoolView {
        PoolView {
            target,
            size: target,
            limits: Limits { min: 2, max: 8 },
            queue_depth,
            ..PoolView::default()
        }
    }

    #[test]
    fn queue_strategy_target_is_queue_depth_divided_by_jobs_per_node_rounded_up() {
        for (jobs_per_node, depth, expected, cause) in [
            (10, Some(40), 4, Cause::Steady),
            (10, Some(41), 5, Cause::Demand),
            (10, Some(50), 5, Cause::Demand),
            (10, Some(30), 3, Cause::Demand),
            (10, Some(0), 2, Cause::Demand),
            (10, Some(81), 8, Cause::Demand),
            (1, Some(u32::MAX), 8, Cause::Demand),
            (0, Some(40), 4, Cause::Steady),
            (10, None, 4, Cause::NoData),
        ] {
            let decision = decide(&Queue { jobs_per_node }, &view(4, depth));
            assert_eq!(
                (decision.target, decision.cause),
                (expected, cause),
                "{jobs_per_node} {depth:?}"
            );
        }
    }

    #[test]
    fn queue_autoscaler_enforces_pool_limits_even_if_it_cannot_compute_a_size_from_the_queue() {
        for (target, expected) in [(0, 2), (9, 8)] {
            assert_eq!(decide(&Queue { jobs_per_node: 10 }, &view(target, None)).target, expected);
            assert_eq!(
                decide(&Queue { jobs_per_node: 0 }, &view(target, Some(1))).target,
                expected
            );
        }
    }

    #[test]
    fn queue_scaling_reason_includes_the_metrics_and_their_data_source() {
        let mut view = view(4, Some(95));
        view.pending_jobs = Some(60);
        let reason = decide(&Queue { jobs_per_node: 10 }, &view).reason;
        assert_eq!(
            reason,
            "queue depth 95, 60 of them waiting: 10 nodes at 10 jobs per node: 4 to 8, limited to the maximum 8"
        );
        view.origins.queue_depth = "pushed 12 s ago".to_owned();
        view.pending_jobs = None;
        let reason = decide(&Queue { jobs_per_node: 20 }, &view).reason;
        assert_eq!(reason, "queue depth 95 (pushed 12 s ago): 5 nodes at 20 jobs per node: 4 to 5");
        view.queue_depth = None;
        view.origins.queue_depth = "pushed: no unexpired report".to_owned();
        let reason = decide(&Queue { jobs_per_node: 20 }, &view).reason;
        assert_eq!(reason, "no recent queue depth data (pushed: no unexpired report): holding 4");
    }
}
