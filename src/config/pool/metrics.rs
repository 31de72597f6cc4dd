//! The sources of a pool's metrics.

use navarch_proto::fleet::{
    Autoscaling, PoolMetricsSpec, PoolSpec, PrometheusSpec, autoscaling::Strategy,
};

use crate::{
    key::{
        block::keys,
        types::{MINUTE_MS, SECOND_MS, duration, require, required_text, text, texts, variable},
    },
    syntax::{address::check_url, nearest::nearest, section::Section},
};

/// Names of the built-in metrics sources.
const SOURCES: [&str; 3] = ["pushed", "prometheus", "heartbeats"];
/// Name prefix of custom metrics sources, which an embedding binary provides.
const CUSTOM_PREFIX: &str = "x-";

keys! {
    /// The sources of a pool's metrics.
    pub(crate) static METRICS: PoolMetricsSpec = "metrics".check(check) {
        /// Each metric comes from the first source that has it. Heartbeats have only utilization.
        /// Names that start with `x-` are plugins. Default: `[pushed, prometheus, heartbeats]`.
        order: texts().parsed(order) => order;
        /// A Prometheus server.
        prometheus: PROMETHEUS.optional() => prometheus;
    }

    /// A source of metrics.
    pub(crate) static PROMETHEUS: PrometheusSpec = "prometheus".check(check_credentials) {
        /// The base URL, without `/api/v1/query`.
        url: required_text("http://127.0.0.1:9090").valid(check_base) => url;
        /// The expressions.
        queries: QUERIES.nested().required("{queue_depth: 'sum(slurm_jobs)'}", has_no_query);
        /// The timeout of one query, at most `1m`.
        timeout: duration().default(5 * SECOND_MS).valid(check_timeout) => timeout_ms;
        /// The environment variable with a bearer token.
        token_env: variable() => token_env;
        /// The user for basic authentication.
        username: text() => username;
        /// The environment variable with that user's password.
        password_env: variable() => password_env;
    }

    /// Each expression returns one series or a scalar.
    pub(crate) static QUERIES: PrometheusSpec = "queries" {
        /// GPU utilization, from 0 to 100.
        utilization: text() => utilization_query;
        /// The number of waiting jobs.
        pending_jobs: text() => pending_jobs_query;
        /// The number of waiting and running jobs.
        queue_depth: text() => queue_depth_query;
    }
}

fn check(section: &Section<'_>, PoolMetricsSpec { order, prometheus, .. }: &mut PoolMetricsSpec) {
    match (includes(order, "prometheus"), prometheus.is_some()) {
        (false, true) => {
            section.warning("prometheus", "not used, because `order` does not include `prometheus`")
        }
        (true, false) if !order.is_empty() => {
            section.problem("order", "includes `prometheus`, but there is no `prometheus` block");
        }
        (true | false, true | false) => {}
    }
}

/// Warns that Prometheus cannot drive a `queue` strategy, which reads only the queue's depth. A pool
/// may deliberately query its utilization, and get the depth from another source.
pub(super) fn warn_if_queue_has_no_query(section: &Section<'_>, pool: &PoolSpec) {
    let Some(PoolMetricsSpec { order, prometheus: Some(spec), .. }) = &pool.metrics else { return };
    let has_other_source =
        includes(order, "pushed") || order.iter().any(|name| name.starts_with(CUSTOM_PREFIX));
    let is_deliberate = has_other_source && !spec.utilization_query.is_empty();
    if pool.autoscaling.as_ref().is_some_and(has_queue)
        && includes(order, "prometheus")
        && spec.queue_depth_query.is_empty()
        && !is_deliberate
    {
        let message =
            "`prometheus.queries` has no `queue_depth`, which the `queue` strategy needs; add it";
        section.warning("metrics", message);
    }
}

fn has_queue(autoscaling: &Autoscaling) -> bool {
    match &autoscaling.strategy {
        Some(Strategy::Queue(_)) => true,
        Some(Strategy::Scheduled(one)) => one.fallback.as_deref().is_some_and(has_queue),
        Some(Strategy::Predictive(one)) => one.fallback.as_deref().is_some_and(has_queue),
        Some(Strategy::Composite(one)) => one.autoscalers.iter().any(has_queue),
        Some(Strategy::Reactive(_) | Strategy::Demand(_)) | None => false,
    }
}

/// Returns whether a built-in source is used. The default order has all of them.
fn includes(order: &[String], source: &str) -> bool {
    order.is_empty() || order.iter().any(|name| name == source)
}

fn order(section: &Section<'_>, key: &str) -> Option<Vec<String>> {
    let order = section.texts(key)?;
    if order.is_empty() {
        section.problem("order", "lists no metrics source; omit the key to use the default order");
    }
    for (index, name) in order.iter().enumerate() {
        if order[..index].contains(name) {
            section.problem("order", format!("`{name}` is named twice"));
        }
        if SOURCES.contains(&name.as_str()) || name.starts_with(CUSTOM_PREFIX) {
            continue;
        }
        let hint = match nearest(name, &SOURCES) {
            Some(near) => format!("did you mean `{near}`?"),
            None => format!("one of {}, or `{CUSTOM_PREFIX}...`", SOURCES.join(", ")),
        };
        section.problem("order", format!("unknown metrics source `{name}`; {hint}"));
    }
    Some(order)
}

fn has_no_query(spec: &PrometheusSpec) -> bool {
    QUERIES.write(spec).nonempty().is_none()
}

fn check_timeout(ms: &u64) -> Result<(), String> {
    require(*ms <= MINUTE_MS, format!("the timeout of {ms} ms exceeds the maximum of `1m`"))
}

fn check_credentials(section: &Section<'_>, spec: &mut PrometheusSpec) {
    match (spec.username.is_empty(), spec.password_env.is_empty()) {
        (false, true) => section.missing("password_env", "PROMETHEUS_PASSWORD"),
        (true, false) => section.missing("username", "navarch"),
        (false, false) if !spec.token_env.is_empty() => {
            section.problem("token_env", "cannot be combined with `username`; keep one of them");
        }
        (false, false) | (true, true) => {}
    }
}

/// Checks that `url` is a base URL to which a path can be appended. A URL that may contain a
/// password is not echoed in the error.
fn check_base(url: &str) -> Result<(), String> {
    if url.contains('@') {
        return Err(
            "contains a user name or password; use `username` and `password_env`".to_owned()
        );
    }
    check_url(url)?;
    if url.contains(['?', '#']) {
        return Err(format!(
            "`{url}` has a query or a fragment; specify only the server's base URL"
        ));
    }
    Ok(())
}
