//! The connection to a scheduler or to another workload system.

use navarch_proto::fleet::{KubernetesSpec, NotifierSpec, SlurmSpec};

use crate::{
    access::redaction::is_literal_secret,
    key::{
        block::keys,
        types::{choice, duration, flag, headers, required_text, text, texts},
    },
    syntax::{address::check_url, names::is_variable_name, section::Section, yaml::Yaml},
};

const TYPES: [&str; 5] = ["noop", "webhook", "custom", "slurm", "kubernetes"];
const TIMEOUT_MS: u64 = 30_000;

keys! {
    /// The system that receives cordons, uncordons and drains.
    pub(crate) static NOTIFIER: NotifierSpec = "notifier"
        .reads(|spec, key| key.is_used_by(&spec.r#type)).check(check)
    {
        /// `noop` notifies nothing, and `custom` is a plugin of an embedding program.
        type: choice(TYPES).kind("noop,webhook,slurm,kubernetes,custom").default("noop".into())
            => r#type;
        /// Settings for `type: webhook`.
        webhook: WEBHOOK.nested().write(write_webhook);
        /// Settings for `type: slurm`.
        slurm: SLURM.optional().used_by(&["slurm"]) => slurm;
        /// Settings for `type: kubernetes`.
        kubernetes: KUBERNETES.optional().used_by(&["kubernetes"]) => kubernetes;
    }

    /// A workload system. Redirects are not followed.
    pub(crate) static WEBHOOK: NotifierSpec = "webhook".check(check_webhook) {
        /// Receives cordons.
        cordon_url: text().valid(check_url) => cordon_url;
        /// Receives uncordons.
        uncordon_url: text().valid(check_url) => uncordon_url;
        /// Receives drains. Any 4xx status except 408 and 429 rejects the drain; other failures are
        /// retried until its deadline. Default: every drain is accepted.
        drain_url: text().valid(check_url) => drain_url;
        /// Polled with `?node_id=` until it returns `{"drained": true}`. Default: only GPU
        /// processes delay an accepted drain.
        drain_status_url: text().valid(check_url) => drain_status_url;
        /// Receives each change of a node's health at least once, in order. Only in
        /// `server.scheduler`.
        health_url: text().valid(check_url) => health_url;
        /// The timeout of one request.
        timeout: duration().default(TIMEOUT_MS) => timeout_ms;
        /// Sent with each request. `${NAME}` is read from the leader's environment.
        headers: headers() => headers;
    }

    /// The connection to slurmrestd.
    pub(crate) static SLURM: SlurmSpec = "slurm".check(check_slurm) {
        /// The endpoint.
        url: required_text("https://slurm:6820").valid(check_url) => url;
        /// The Slurm user. Default: `root`.
        user: text() => user;
        /// The key that Slurm signs tokens with, on every replica.
        jwt_key_file: text() => jwt_key_file;
        /// The environment variable with a token, instead of `jwt_key_file`.
        token_env: text() => token_env;
        /// A file with a token, on every replica, instead of `jwt_key_file`. It is read for each
        /// request, so you can renew the token.
        token_file: text() => token_file;
        /// The prefixes of the drain reasons that your health checks set. Such a drain is not
        /// maintenance, and ends with a repair that covers its cause. Default: `NHC:`.
        health_check_prefixes: texts().valid(check_prefixes) => health_check_prefixes;
    }

    /// The connection to a Kubernetes cluster.
    pub(crate) static KUBERNETES: KubernetesSpec = "kubernetes" {
        /// A kubeconfig file on every replica. Default: the cluster that the replicas run in.
        kubeconfig: text() => kubeconfig;
        /// The context in that file. Default: its current context.
        context: text() => context;
        /// Whether Navarch's taint has a key that cluster-autoscaler disregards, unless a Pod
        /// tolerates only `navarch.dev/cordoned`. With `false`, it always has that key.
        status_taint: flag().default(true).exports_zero() => uses_status_taint;
    }
}

fn check(block: &Section<'_>, spec: &mut NotifierSpec) {
    for kind in ["slurm", "kubernetes", "webhook"] {
        if block.has(kind) && spec.r#type != kind {
            let remedy = format!("set `type: {kind}`, or remove it");
            block.warning(kind, format!("not used, because `type` is `{}`; {remedy}", spec.r#type));
        }
    }
    let (slurm, kubernetes) = (SLURM.open(block, "slurm"), KUBERNETES.open(block, "kubernetes"));
    for (section, key) in
        [(&slurm, "jwt_key_file"), (&slurm, "token_file"), (&kubernetes, "kubeconfig")]
    {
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
    match spec.r#type.as_str() {
        "webhook" if WEBHOOK.open(block, "webhook").is_none() => {
            block.missing("webhook", "{drain_url: \"http://HOST/drain\"}");
        }
        "slurm" if slurm.is_none() => {
            let example = "{url: \"https://slurm:6820\", jwt_key_file: /etc/navarch/jwt.key}";
            block.missing("slurm", example);
        }
        "kubernetes" if kubernetes.is_none() => spec.kubernetes = Some(KUBERNETES.defaults()),
        _ => {}
    }
}

fn check_webhook(webhook: &Section<'_>, spec: &mut NotifierSpec) {
    if spec.drain_url.is_empty() && !spec.drain_status_url.is_empty() {
        let message =
            "requires `drain_url`, because a drain must be started before its status can be polled";
        webhook.problem("drain_status_url", message);
    }
    for (name, value) in &spec.headers {
        if is_literal_secret(name, value) {
            let message = format!(
                "the `{name}` header has a literal value, which would be stored in the replicated \
                 log; write `${{VARIABLE}}` to read it from the environment"
            );
            webhook.warning("headers", message);
        }
    }
}

/// Omits the default timeout for other types, where a `webhook` block would cause a warning.
fn write_webhook(spec: &NotifierSpec) -> Option<Yaml> {
    let mut block = WEBHOOK.write(spec);
    if spec.r#type != "webhook" && spec.timeout_ms == TIMEOUT_MS {
        block.remove("timeout");
    }
    block.nonempty()
}

fn check_prefixes(prefixes: &[String]) -> Result<(), String> {
    if prefixes.is_empty() {
        return Err("an empty list cannot be stored; to match no drain, name a prefix that is not in use, such as `[\"none:\"]`".to_owned());
    }
    match prefixes.iter().find(|prefix| prefix.trim().is_empty()) {
        Some(prefix) => Err(format!(
            "the blank prefix {prefix:?} could match an administrator's drain; write one such as `\"NHC:\"`"
        )),
        None => Ok(()),
    }
}

fn check_slurm(slurm: &Section<'_>, spec: &mut SlurmSpec) {
    let SlurmSpec { jwt_key_file, token_env, token_file, .. } = &*spec;
    let all =
        [("jwt_key_file", jwt_key_file), ("token_env", token_env), ("token_file", token_file)];
    let mut given = all.into_iter().filter(|(_, value)| !value.is_empty()).map(|(key, _)| key);
    match (given.next(), given.next()) {
        (None, _) => slurm.missing("jwt_key_file", "/etc/navarch/jwt.key"),
        (Some(first), Some(second)) => {
            slurm.problem(second, format!("cannot be combined with `{first}`; keep one of them"));
        }
        (Some(_), None) => {}
    }
    if !token_env.is_empty() && !is_variable_name(token_env) {
        let message = format!("`{token_env}` is not the name of an environment variable");
        slurm.problem("token_env", message);
    }
}
