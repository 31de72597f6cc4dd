use navarch_proto::fleet::{KubernetesSpec, NotifierSpec, SlurmSpec, Workload};

use super::{
    address::check_url, duration::format_millis, leaves::Leaves, notifier::is_variable_name,
    section::Section, values::Zero,
};

pub(super) const SLURM_KEYS: [&str; 4] = ["url", "user", "jwt_key_file", "token_env"];
pub(super) const KUBERNETES_KEYS: [&str; 2] = ["kubeconfig", "context"];
pub(super) const WORKLOAD_KEYS: [&str; 6] = [
    "partition",
    "node_labels",
    "drain_deadline",
    "fatal_deadline",
    "ignore_gpu_processes",
    "join_timeout",
];
/// The value of `fatal_deadline` that turns early evictions off.
const OFF: &str = "off";

/// Reads the Slurm or Kubernetes connection settings from a notifier block.
pub(super) fn read(block: &Section<'_>, spec: &mut NotifierSpec) {
    let slurm = block.section("slurm", &SLURM_KEYS);
    let kubernetes = block.section("kubernetes", &KUBERNETES_KEYS);
    for (kind, is_there) in [("slurm", slurm.is_some()), ("kubernetes", kubernetes.is_some())] {
        if is_there && spec.r#type != kind {
            block.warning(kind, format!("not used, because `type` is `{}`", spec.r#type));
        }
    }
    for (section, key) in [(&slurm, "jwt_key_file"), (&kubernetes, "kubeconfig")] {
        if let Some(section) = section
            && section.text(key).is_some_and(|path| !path.is_empty() && !path.starts_with('/'))
        {
            section.warning(
                key,
                "each replica resolves a relative path against its working directory; use an \
                 absolute path",
            );
        }
    }
    match (spec.r#type.as_str(), slurm) {
        ("slurm", Some(slurm)) => spec.slurm = Some(read_slurm(&slurm)),
        ("slurm", None) => {
            block.missing(
                "slurm",
                "{url: \"http://slurm:6820\", jwt_key_file: /etc/navarch/jwt.key}",
            );
        }
        ("kubernetes", _) => {
            let text =
                |key| kubernetes.as_ref().and_then(|section| section.text(key)).unwrap_or_default();
            spec.kubernetes =
                Some(KubernetesSpec { kubeconfig: text("kubeconfig"), context: text("context") });
        }
        _ => {}
    }
}

fn read_slurm(slurm: &Section<'_>) -> SlurmSpec {
    let text = |key| slurm.text(key).unwrap_or_default();
    let url = slurm.required_text("url", "http://slurm:6820").unwrap_or_default();
    if !url.is_empty()
        && let Err(message) = check_url(&url)
    {
        slurm.problem("url", message);
    }
    let (jwt_key_file, token_env) = (text("jwt_key_file"), text("token_env"));
    match (jwt_key_file.is_empty(), token_env.is_empty()) {
        (true, true) => slurm.missing("jwt_key_file", "/etc/navarch/jwt.key"),
        (false, false) => {
            slurm.problem("token_env", "cannot be combined with `jwt_key_file`; keep one of them");
        }
        _ => {}
    }
    if !token_env.is_empty() && !is_variable_name(&token_env) {
        let message = format!("`{token_env}` is not the name of an environment variable");
        slurm.problem("token_env", message);
    }
    SlurmSpec { url, user: text("user"), jwt_key_file, token_env }
}

/// Reads a pool's `workload` block, which selects the workloads that run on its machines.
pub(super) fn read_workload(pool: &Section<'_>) -> Option<Workload> {
    let block = pool.section("workload", &WORKLOAD_KEYS)?;
    let fatal = block.text("fatal_deadline");
    let keeps_dead_jobs = fatal.as_deref() == Some(OFF);
    let fatal = fatal.filter(|_| !keeps_dead_jobs).map(|text| {
        let parsed = crate::parse_duration(&text).ok().filter(|one| one.as_millis() > 0);
        let ms = parsed.and_then(|one| u64::try_from(one.as_millis()).ok());
        if ms.is_none() {
            let remedy = "use a duration greater than zero, such as `30s`, or `off`";
            block.problem("fatal_deadline", format!("{text:?} is not valid; {remedy}"));
        }
        ms
    });
    Some(Workload {
        fatal_deadline_ms: fatal.flatten().unwrap_or(0),
        keeps_dead_jobs,
        ignores_gpu_processes: block.flag("ignore_gpu_processes").unwrap_or(false),
        partition: block.text("partition").unwrap_or_default(),
        node_labels: block.text_map("node_labels").into_iter().collect(),
        drain_deadline_ms: block.duration_ms("drain_deadline", Zero::Refused).unwrap_or(0),
        join_timeout_ms: block.duration_ms("join_timeout", Zero::Refused).unwrap_or(0),
    })
}

pub(super) fn add_leaves(leaves: &mut Leaves, path: &str, notifier: &NotifierSpec) {
    if let Some(slurm) = &notifier.slurm {
        leaves.put(format!("{path}.slurm.url"), &slurm.url);
        leaves.put(format!("{path}.slurm.user"), &slurm.user);
        leaves.put(format!("{path}.slurm.jwt_key_file"), &slurm.jwt_key_file);
        leaves.put(format!("{path}.slurm.token_env"), &slurm.token_env);
    }
    if let Some(kubernetes) = &notifier.kubernetes {
        leaves.put(format!("{path}.kubernetes.kubeconfig"), &kubernetes.kubeconfig);
        leaves.put(format!("{path}.kubernetes.context"), &kubernetes.context);
    }
}

pub(super) fn add_workload_leaves(leaves: &mut Leaves, path: &str, workload: &Workload) {
    leaves.put(format!("{path}.partition"), &workload.partition);
    for (name, value) in &workload.node_labels {
        leaves.put(format!("{path}.node_labels.{name}"), format!("`{value}`"));
    }
    let duration = |ms: u64| if ms == 0 { String::new() } else { format_millis(ms) };
    leaves.put(format!("{path}.drain_deadline"), duration(workload.drain_deadline_ms));
    leaves.put(format!("{path}.fatal_deadline"), fatal_deadline(workload));
    let ignores = if workload.ignores_gpu_processes { "true" } else { "" };
    leaves.put(format!("{path}.ignore_gpu_processes"), ignores);
    leaves.put(format!("{path}.join_timeout"), duration(workload.join_timeout_ms));
}

/// Formats `fatal_deadline`. The text is empty for the default.
pub(super) fn fatal_deadline(workload: &Workload) -> String {
    match workload.fatal_deadline_ms {
        0 if workload.keeps_dead_jobs => OFF.to_owned(),
        0 => String::new(),
        ms => format_millis(ms),
    }
}
