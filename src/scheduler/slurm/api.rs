use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicU32, Ordering},
};

use navarch_outbound::{Reply, TransportError, Trust, client, exchange_up_to, quote};
use reqwest::{Client, Method, StatusCode, Url};
use secrecy::ExposeSecret as _;
use serde::{Deserialize, de::DeserializeOwned, de::IgnoredAny};
use serde_json::{Value, json};
use tokio::task;

use super::options::SlurmOptions;
use crate::{SchedulerError, Signal};

/// The supported REST API versions, which cover Slurm 23.11 to 26.11. Slurm drops each version two
/// years after its release. Sources: "REST API Client Writing Guide" and "OpenAPI Plugin Release
/// Notes", Slurm documentation.
const VERSIONS: std::ops::RangeInclusive<u32> = 40..=45;
/// The maximum response size. Lists are not paginated and a job takes about 7 KB, so this fits
/// 35,000 jobs.
const ANSWER_LIMIT: usize = 256 * 1024 * 1024;

const NODES: &str = "/nodes";
/// A method of API v0.0.45 and later, which is a GET. Source: `op_handler_job_requeue` in slurmrestd.
const REQUEUE: &str = "/job/{job_id}/requeue";

// These error numbers come from `slurm/slurm_errno.h`.
pub(super) const BUSY: i64 = 2016;
pub(super) const NO_SUCH_NODE: i64 = 2018;
/// The error that RESUME returns for a node that is not drained.
pub(super) const NOT_DRAINED: i64 = 2028;
/// The same from Slurm 25.11 on.
pub(super) const NO_SUCH_TRANSITION: i64 = 2180;
const NO_SUCH_JOB: i64 = 2017;
const JOB_PENDING: i64 = 2024;
const JOB_FINISHED: [i64; 3] = [NO_SUCH_JOB, 2021, 2084];
const NO_TOKEN: i64 = 1007;
const ACCESS_DENIED: [i64; 2] = [2002, 2010];

/// A client for slurmrestd.
pub(super) struct Api {
    client: Client,
    server: Url,
    options: SlurmOptions,
    /// The negotiated API version, or 0 if it is not known yet.
    version: AtomicU32,
    /// The newest API version that can requeue a job, or 0 if there is none.
    requeue_version: AtomicU32,
}

#[derive(Deserialize)]
struct Listing<T> {
    #[serde(alias = "nodes", alias = "jobs", alias = "partitions")]
    #[serde(alias = "licenses", alias = "reservations", alias = "qos")]
    items: Option<Vec<T>>,
    #[serde(default)]
    errors: Vec<Problem>,
}

#[derive(Deserialize)]
struct Answer {
    errors: Vec<Problem>,
    /// The results of a signal, whose failures are not in `errors`. Source:
    /// `v0.0.42_kill_jobs_resp_job` in Slurm's OpenAPI specification.
    status: Option<Vec<JobResult>>,
}

#[derive(Deserialize)]
struct JobResult {
    error: Option<Problem>,
}

#[derive(Deserialize)]
struct Problem {
    #[serde(default, alias = "message")]
    description: String,
    #[serde(default, alias = "code")]
    error_number: i64,
    #[serde(default, alias = "string")]
    error: String,
}

#[derive(Deserialize)]
struct Specification {
    paths: BTreeMap<String, IgnoredAny>,
}

impl Api {
    pub(super) fn new(options: SlurmOptions) -> Result<Self, SchedulerError> {
        let url = Url::parse(&options.url).ok();
        let url = url.filter(|url| matches!(url.scheme(), "http" | "https")).ok_or_else(|| {
            let message = format!(
                "{:?} is not a valid slurmrestd URL; use one like https://slurm:6820",
                options.url
            );
            SchedulerError::Refused(message)
        })?;
        let trust = if url.scheme() == "http" { Trust::Plaintext } else { Trust::System };
        let client = client(concat!("navarch/", env!("CARGO_PKG_VERSION")), trust)
            .map_err(SchedulerError::Refused)?;
        Ok(Self {
            client,
            server: url,
            options,
            version: AtomicU32::new(0),
            requeue_version: AtomicU32::new(0),
        })
    }

    /// Lists all objects of `kind`, such as `nodes` or `jobs`.
    pub(super) async fn list<T>(&self, kind: &str) -> Result<Vec<T>, SchedulerError>
    where
        T: DeserializeOwned + Send + 'static,
    {
        let reply = self.call(Method::GET, &[kind, ""], None).await?;
        decode_list(reply, kind).await
    }

    /// Lists all objects of `kind` in slurmdbd. Fails if slurmrestd has not loaded its
    /// `openapi/slurmdbd` plugin.
    pub(super) async fn list_accounting<T>(&self, kind: &str) -> Result<Vec<T>, SchedulerError>
    where
        T: DeserializeOwned + Send + 'static,
    {
        let path = ["slurmdb", &self.version().await?, kind, ""];
        decode_list(self.send(Method::GET, &path, &[], None).await?, kind).await
    }

    /// Returns the objects at `path`, or an empty list if none exist. Slurm reports a missing
    /// node as "No error".
    pub(super) async fn find<T: DeserializeOwned>(
        &self,
        path: &[&str],
    ) -> Result<Vec<T>, SchedulerError> {
        let reply = self.call(Method::GET, path, None).await?;
        let list: Listing<T> = decode(&reply)?;
        let missing = [0, NO_SUCH_JOB, NO_SUCH_NODE];
        match list.errors.iter().find(|problem| !missing.contains(&problem.error_number)) {
            Some(problem) => Err(refused(problem)),
            None => Ok(list.items.unwrap_or_default()),
        }
    }

    /// Updates or deletes a node. An error number listed in `known` is returned as a value instead
    /// of an error.
    pub(super) async fn change(
        &self,
        method: Method,
        node: &str,
        body: Option<&Value>,
        known: &[i64],
    ) -> Result<Option<i64>, SchedulerError> {
        let reply = self.call(method, &["node", node], body).await?;
        outcome(&reply, known)
    }

    /// Signals a job's steps or its batch script. Without `flags`, slurmrestd signals both, which
    /// ends a script that has no handler. Without `signal`, the same request cancels the job.
    pub(super) async fn signal(&self, job: &str, signal: Signal) -> Result<(), SchedulerError> {
        let flags = if signal.is_for_script { "BATCH_JOB" } else { "FULL_STEPS_ONLY" };
        let (version, query) =
            (self.version().await?, [("signal", signal.name()), ("flags", flags)]);
        let reply =
            self.send(Method::DELETE, &["slurm", &version, "job", job], &query, None).await?;
        outcome(&reply, &JOB_FINISHED).map(drop)
    }

    /// Changes fields of a job. A job that has finished is not an error.
    pub(super) async fn update_job(&self, job: &str, fields: &Value) -> Result<(), SchedulerError> {
        outcome(&self.call(Method::POST, &["job", job], Some(fields)).await?, &JOB_FINISHED)
            .map(drop)
    }

    /// Requeues a job, and returns whether slurmrestd has a method for that.
    pub(super) async fn requeue(&self, job: &str) -> Result<bool, SchedulerError> {
        let version = self.requeue_version.load(Ordering::Relaxed);
        if version > 0 {
            let path = ["slurm", &format!("v0.0.{version}"), "job", job, "requeue"];
            outcome(&self.send(Method::GET, &path, &[], None).await?, &[JOB_PENDING])?;
        }
        Ok(version > 0)
    }

    pub(super) async fn submit(&self, job: &Value) -> Result<(), SchedulerError> {
        let body = json!({ "job": job });
        outcome(&self.call(Method::POST, &["job", "submit"], Some(&body)).await?, &[]).map(drop)
    }

    pub(super) fn options(&self) -> &SlurmOptions {
        &self.options
    }

    async fn call(
        &self,
        method: Method,
        path: &[&str],
        body: Option<&Value>,
    ) -> Result<Reply, SchedulerError> {
        // An empty name would address a different endpoint, and `Url` drops `.` and `..` segments.
        if matches!(path, ["node", "" | "." | ".."]) {
            return Err(SchedulerError::Refused(
                "a Slurm node name must not be empty, `.` or `..`".to_owned(),
            ));
        }
        let version = self.version().await?;
        let path = [&["slurm", &version][..], path].concat();
        let reply = self.send(method, &path, &[], body).await?;
        // A missing job has this status too, but with a list of errors.
        if reply.status == StatusCode::NOT_FOUND && decode::<Answer>(&reply).is_err() {
            // Slurm was upgraded and no longer serves the API version in use, so the next call
            // negotiates a version again.
            self.version.store(0, Ordering::Relaxed);
            let message = format!("slurmrestd no longer supports API version {version}");
            return Err(SchedulerError::Failed(message));
        }
        Ok(reply)
    }

    /// Returns the API version in the form used in URL paths, negotiating it first if needed.
    async fn version(&self) -> Result<String, SchedulerError> {
        let version = match self.version.load(Ordering::Relaxed) {
            0 => self.negotiate_version().await?,
            known => known,
        };
        Ok(format!("v0.0.{version}"))
    }

    async fn negotiate_version(&self) -> Result<u32, SchedulerError> {
        let reply = self.send(Method::GET, &["openapi", "v3"], &[], None).await?;
        let not_slurmrestd = || {
            let (server, detail) = (&self.server, quote(&reply.body));
            SchedulerError::Refused(format!(
                "the server at {server} is not slurmrestd; it responded with {detail:?}"
            ))
        };
        if reply.status != StatusCode::OK {
            return Err(if reply.status == StatusCode::UNAUTHORIZED {
                no_token(&reply.body)
            } else {
                not_slurmrestd()
            });
        }
        let specification: Specification =
            serde_json::from_slice(&reply.body).map_err(|_| not_slurmrestd())?;
        let found: Vec<u32> =
            specification.paths.keys().filter_map(|path| version_of(path, NODES)).collect();
        let version = preferred(&found).ok_or_else(|| {
            let (from, to) = (VERSIONS.start(), VERSIONS.end());
            SchedulerError::Refused(format!(
                "slurmrestd offers API versions {found:?}, but this release of Navarch supports \
                 {from} to {to}; have slurmrestd load its `openapi/slurmctld` plugin, or upgrade \
                 Slurm or Navarch, whichever is older"
            ))
        })?;
        let requeues = specification.paths.keys().filter_map(|path| version_of(path, REQUEUE));
        self.requeue_version.store(requeues.max().unwrap_or(0), Ordering::Relaxed);
        self.version.store(version, Ordering::Relaxed);
        Ok(version)
    }

    async fn send(
        &self,
        method: Method,
        path: &[&str],
        query: &[(&str, &str)],
        body: Option<&Value>,
    ) -> Result<Reply, SchedulerError> {
        let SlurmOptions { credential, user, environment, clock, timeout, .. } = &self.options;
        let token = credential.token(user, clock.wall_ms(), environment);
        let token = token.map_err(SchedulerError::Refused)?;
        let mut url = self.server.clone();
        // Getting the path segments cannot fail, because every HTTP URL has a path.
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().extend(path);
        }
        // slurmrestd rejects a path with a bare comma, which separates the names in a host list.
        url.set_path(&url.path().replace(',', "%2C"));
        for (name, value) in query {
            url.query_pairs_mut().append_pair(name, value);
        }
        let request = self.client.request(method, url);
        let request = request.header("x-slurm-user-token", token.expose_secret());
        let request = body.into_iter().fold(request, |request, body| request.json(body));
        exchange_up_to(request, clock, *timeout, ANSWER_LIMIT).await.map_err(|loss| {
            let server = &self.server;
            SchedulerError::Failed(match loss {
                TransportError::NotSent(why) => format!(
                    "slurmrestd at {server} is unreachable: {why}; check `slurm.url` and that \
                     slurmrestd is running"
                ),
                TransportError::Lost(why) => format!("slurmrestd at {server}: {why}"),
            })
        })
    }
}

/// Returns the error of a change. An error number listed in `known` is returned as a value instead.
fn outcome(reply: &Reply, known: &[i64]) -> Result<Option<i64>, SchedulerError> {
    decode::<Answer>(reply)?.outcome(known)
}

impl Answer {
    fn outcome(&self, known: &[i64]) -> Result<Option<i64>, SchedulerError> {
        let mut of_jobs = self.status.iter().flatten().filter_map(|job| job.error.as_ref());
        match self.errors.first().or_else(|| of_jobs.find(|one| one.error_number != 0)) {
            Some(problem) if !known.contains(&problem.error_number) => Err(refused(problem)),
            problem => Ok(problem.map(|problem| problem.error_number)),
        }
    }
}

/// Returns the newest supported version. v0.0.45 is the last choice, because its jobs do not show
/// `--exclusive`. Source: `JOB_INFO` in that version's `parsers.c`, Slurm 26.05.3.
fn preferred(offered: &[u32]) -> Option<u32> {
    let supported = offered.iter().copied().filter(|version| VERSIONS.contains(version));
    supported.max_by_key(|version| (*version != 45, *version))
}

/// Extracts the API version from a path of `method`, such as 42 from `/slurm/v0.0.42/nodes/`.
fn version_of(path: &str, method: &str) -> Option<u32> {
    let version = path.strip_prefix("/slurm/v0.0.")?;
    version.trim_end_matches('/').strip_suffix(method)?.parse().ok()
}

async fn decode_list<T>(reply: Reply, kind: &str) -> Result<Vec<T>, SchedulerError>
where
    T: DeserializeOwned + Send + 'static,
{
    // The response is decoded on a blocking thread, because megabytes of JSON would stall other
    // async tasks.
    let read = task::spawn_blocking(move || decode::<Listing<T>>(&reply)).await;
    let list = read.map_err(|error| SchedulerError::Failed(error.to_string()))??;
    match (list.items, list.errors.first()) {
        (_, Some(problem)) => Err(refused(problem)),
        (Some(items), None) => Ok(items),
        (None, None) => {
            Err(SchedulerError::Failed(format!("the response from slurmrestd contains no {kind}")))
        }
    }
}

/// Decodes a response body regardless of its HTTP status, because Slurm reports errors in the body.
fn decode<T: DeserializeOwned>(reply: &Reply) -> Result<T, SchedulerError> {
    if reply.status == StatusCode::UNAUTHORIZED {
        return Err(no_token(&reply.body));
    }
    serde_json::from_slice(&reply.body).map_err(|error| {
        let (status, detail, error) =
            (reply.status, quote(&reply.body), quote(error.to_string().as_bytes()));
        SchedulerError::Failed(format!(
            "slurmrestd returned {status} with an invalid body ({error}): {detail}"
        ))
    })
}

fn no_token(detail: &[u8]) -> SchedulerError {
    SchedulerError::Refused(format!(
        "Slurm rejected the token ({}): the token is not signed with Slurm's `jwt_key` or has \
         expired, or the clocks of the two hosts differ",
        quote(detail)
    ))
}

fn refused(problem: &Problem) -> SchedulerError {
    let Problem { description, error_number, error } = problem;
    let detail = quote(format!("{description}: {error}").as_bytes());
    match error_number {
        &NO_TOKEN => no_token(detail.as_bytes()),
        number if ACCESS_DENIED.contains(number) => SchedulerError::Refused(format!(
            "{detail}; the token's user must be root or the SlurmUser"
        )),
        number => SchedulerError::Failed(format!("{detail} (Slurm error {number})")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signal_fails_if_slurm_refuses_it_for_a_job_that_has_not_finished() {
        for (code, is_done) in [(0, true), (2017, true), (2021, true), (2020, false)] {
            let status = json!([{ "error": { "code": code, "string": "why", "message": "why" } }]);
            let answer: Answer =
                serde_json::from_value(json!({ "errors": [], "status": status })).unwrap();
            assert_eq!(answer.outcome(&JOB_FINISHED).is_ok(), is_done, "{code}");
        }
    }

    #[test]
    fn slurm_api_version_is_parsed_from_the_node_list_url_and_other_urls_are_ignored() {
        assert_eq!(version_of("/slurm/v0.0.42/nodes/", NODES), Some(42));
        assert_eq!(version_of("/slurm/v0.0.45/nodes", NODES), Some(45));
        for other in ["/slurm/v0.0.42/node/{node_name}", "/slurmdb/v0.0.42/nodes/", "/slurm/nodes"]
        {
            assert_eq!(version_of(other, NODES), None, "{other}");
        }
    }

    #[test]
    fn client_prefers_a_slurm_api_version_that_reports_whether_jobs_are_exclusive() {
        assert_eq!(preferred(&[42, 43, 44, 45]), Some(44));
        assert_eq!(preferred(&[45, 46]), Some(45));
        assert_eq!(preferred(&[39, 46]), None);
    }
}
