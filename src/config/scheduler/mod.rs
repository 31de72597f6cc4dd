//! The `scheduler` key, and the two blocks that it combines: `notifier` and `workload`.

pub(crate) mod notifier;
pub(crate) mod workload;

use navarch_proto::fleet::{NotifierSpec, PoolSpec};

use self::{notifier::NOTIFIER, workload::WORKLOAD};
use crate::{
    key::block::{Block, keys},
    syntax::{document::Value, section::Section, yaml::Yaml},
};

keys! {
    /// A pool's scheduler and jobs. Without any key of `notifier`, the pool uses
    /// `server.scheduler`.
    pub(crate) static POOL_SCHEDULER: PoolSpec = "pool-scheduler" {
        include: NOTIFIER.optional_keys() => notifier;
        include: WORKLOAD.optional_keys() => workload;
    }
}

pub(crate) fn read_of_server(server: &Section<'_>, key: &str, spec: &mut Option<NotifierSpec>) {
    let Some(block) = open(&NOTIFIER, server, key) else { return };
    reject_older_name(server, "notifier");
    *spec = Some(NOTIFIER.read(&block));
}

pub(crate) fn read_of_pool(section: &Section<'_>, key: &str, pool: &mut PoolSpec) {
    let Some(block) = open(&POOL_SCHEDULER, section, key) else { return };
    reject_older_name(section, "notifier");
    reject_older_name(section, "workload");
    let has_any = |keys: Vec<&str>| keys.iter().any(|key| block.has(key));
    pool.notifier = has_any(NOTIFIER.names()).then(|| NOTIFIER.read(&block));
    pool.workload = has_any(WORKLOAD.names()).then(|| WORKLOAD.read(&block));
    check_of_pool(section, key, &mut pool.notifier);
}

pub(crate) fn write_of_pool(pool: &PoolSpec) -> Option<Yaml> {
    let mut block = POOL_SCHEDULER.write(pool);
    // A pool with any setting of its jobs waits for its nodes to join, even if that is a default.
    if pool.workload.as_ref().is_some_and(|one| WORKLOAD.write(one).nonempty().is_none()) {
        block.set("ignore_gpu_processes", Yaml::plain("false"));
    }
    block.nonempty()
}

/// Opens a `scheduler` block, whose name suggests that `scheduler: slurm` would do.
fn open<'a, T: 'static>(block: &Block<T>, parent: &Section<'a>, key: &str) -> Option<Section<'a>> {
    if matches!(parent.entry(key)?.node.value, Value::Scalar { .. }) {
        parent.problem(key, "expected a map of keys, such as `{type: kubernetes}`");
        return None;
    }
    block.open(parent, key)
}

fn reject_older_name(section: &Section<'_>, older: &str) {
    if section.has(older) {
        let message = "cannot be combined with `scheduler`, which replaces it; move its keys into \
                       `scheduler`";
        section.problem(older, message);
    }
}

/// Checks a pool's own connection under `key`. Only a block with a `type` replaces the server's
/// connection, because the default, `noop`, would let drains disregard the pool's jobs.
pub(crate) fn check_of_pool(pool: &Section<'_>, key: &str, spec: &mut Option<NotifierSpec>) {
    let Some(block) = spec.as_ref().and_then(|_| pool.free_section(key)) else { return };
    if !NOTIFIER.names().iter().any(|key| block.has(key)) {
        *spec = None;
    } else if !block.has("type") {
        let message = "missing; a pool's connection replaces that of `server` as a whole, so write \
                       its `type` and all of its settings";
        block.problem("type", message);
    }
    if spec.as_ref().is_some_and(|spec| !spec.health_url.is_empty()) {
        pool.problem(key, format!("`health_url` applies to all nodes; set it in `server.{key}`"));
    }
}

#[cfg(test)]
mod tests {
    use crate::{export, mistakes_test::refusal, parse_fleet};

    const SLURM: &str = "type: slurm, slurm: {url: 'http://s', token_env: T}";

    fn pool(keys: &str) -> String {
        let pool = format!("provider: c, instance_type: t, max_nodes: 1, {keys}");
        format!("providers: {{c: {{type: fake}}}}\npools: {{p: {{{pool}}}}}")
    }

    #[test]
    fn scheduler_key_is_stored_like_notifier_and_workload_and_replaces_them_in_exports() {
        let (scheduler, notifier) =
            (format!("scheduler: {{{SLURM}}}"), format!("notifier: {{{SLURM}}}"));
        for (new, old) in [
            (format!("server: {{{scheduler}}}"), format!("server: {{{notifier}}}")),
            (pool(&scheduler), pool(&notifier)),
            (pool("scheduler: {partition: a}"), pool("workload: {partition: a}")),
            (pool("scheduler: {reset_one_gpu: false}"), pool("workload: {}")),
            (pool("scheduler: {}"), pool("")),
            (pool("notifier: {}"), pool("")),
            (
                pool(&format!("scheduler: {{{SLURM}, fatal_deadline: off}}")),
                pool(&format!("{notifier}, workload: {{fatal_deadline: off}}")),
            ),
        ] {
            let spec = parse_fleet(&new, "").unwrap();
            assert_eq!(spec, parse_fleet(&old, "").unwrap(), "{new}");
            let exported = export(&spec).write();
            assert!(!exported.contains("notifier") && !exported.contains("workload"), "{exported}");
            assert_eq!(parse_fleet(&exported, "").unwrap(), spec, "{exported}");
        }
    }

    #[test]
    fn scheduler_key_is_rejected_with_an_older_name_or_an_invalid_value() {
        for (text, expected) in [
            ("server: {scheduler: {}, notifier: {}}".to_owned(), "move its keys into `scheduler`"),
            (pool("scheduler: {}, notifier: {}"), "pools.p.notifier: cannot be combined"),
            (pool("scheduler: {}, workload: {}"), "pools.p.workload: cannot be combined"),
            (pool("scheduler: {gang_timeout: 0s}"), "such as `30s`, or `never`"),
            (pool("scheduler: slurm"), "such as `{type: kubernetes}`"),
            (pool("scheduler: {partiton: a}"), "did you mean `partition`?"),
            (pool("scheduler: {kubernetes: {status_taint: true}}"), "scheduler.type: missing"),
            (pool("notifier: {webhook: {timeout: 5s}}"), "notifier.type: missing"),
            (pool("scheduler: {type: slurm}"), "pools.p.scheduler.slurm: missing"),
            (pool("scheduler: {webhook: {health_url: 'http://h'}}"), "in `server.scheduler`"),
        ] {
            let error = refusal(&text);
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
