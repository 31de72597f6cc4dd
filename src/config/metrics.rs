use navarch_proto::fleet::{PoolMetricsSpec, PrometheusSpec};

use super::{
    address::check_url, nearest::nearest, providers::variable, section::Section, values::Zero,
};

pub(super) const KEYS: [&str; 2] = ["order", "prometheus"];
pub(super) const PROMETHEUS_KEYS: [&str; 6] =
    ["url", "queries", "timeout", "token_env", "username", "password_env"];
pub(super) const QUERY_KEYS: [&str; 3] = ["utilization", "pending_jobs", "queue_depth"];
/// Names of the built-in metrics sources.
const SOURCES: [&str; 3] = ["pushed", "prometheus", "heartbeats"];
/// Name prefix of custom metrics sources, which an embedding binary provides.
const CUSTOM_PREFIX: &str = "x-";

const DEFAULT_TIMEOUT_MS: u64 = 5_000;
const MAX_TIMEOUT_MS: u64 = 60_000;

/// Reads a pool's `metrics` block. Returns `None` if the key is absent.
pub(crate) fn read(pool: &Section<'_>) -> Option<PoolMetricsSpec> {
    let section = pool.section("metrics", &KEYS)?;
    let order = order(&section);
    let prometheus = section.section("prometheus", &PROMETHEUS_KEYS);
    let prometheus = prometheus.map(|section| read_prometheus(&section));
    let is_used = order.is_empty() || order.iter().any(|name| name == "prometheus");
    match (is_used, prometheus.is_some()) {
        (false, true) => {
            section.warning("prometheus", "not used, because `order` does not include `prometheus`")
        }
        (true, false) if !order.is_empty() => {
            section.problem("order", "includes `prometheus`, but there is no `prometheus` block");
        }
        (true | false, true | false) => {}
    }
    Some(PoolMetricsSpec { order, prometheus })
}

fn order(section: &Section<'_>) -> Vec<String> {
    let Some(order) = section.texts("order") else { return Vec::new() };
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
    order
}

fn read_prometheus(section: &Section<'_>) -> PrometheusSpec {
    let url = section.required_text("url", "http://127.0.0.1:9090").unwrap_or_default();
    if !url.is_empty()
        && let Err(message) = check_base(&url)
    {
        section.problem("url", message);
    }
    let timeout_ms = section.duration_ms("timeout", Zero::Refused).unwrap_or(DEFAULT_TIMEOUT_MS);
    if timeout_ms > MAX_TIMEOUT_MS {
        section.problem(
            "timeout",
            format!("the timeout of {timeout_ms} ms exceeds the maximum of `1m`"),
        );
    }
    let queries = section.section("queries", &QUERY_KEYS);
    let query = |key| queries.as_ref().and_then(|queries| queries.text(key)).unwrap_or_default();
    let spec = PrometheusSpec {
        url,
        utilization_query: query("utilization"),
        pending_jobs_query: query("pending_jobs"),
        queue_depth_query: query("queue_depth"),
        timeout_ms,
        token_env: variable(section, "token_env"),
        username: section.text("username").unwrap_or_default(),
        password_env: variable(section, "password_env"),
    };
    match (spec.username.is_empty(), spec.password_env.is_empty()) {
        (false, true) => section.missing("password_env", "PROMETHEUS_PASSWORD"),
        (true, false) => section.missing("username", "navarch"),
        (false, false) if !spec.token_env.is_empty() => {
            section.problem("token_env", "cannot be combined with `username`; keep one of them");
        }
        (false, false) | (true, true) => {}
    }
    let expressions = [&spec.utilization_query, &spec.pending_jobs_query, &spec.queue_depth_query];
    if expressions.iter().all(|query| query.is_empty()) {
        section.missing("queries", "{queue_depth: 'sum(slurm_jobs)'}");
    }
    spec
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
