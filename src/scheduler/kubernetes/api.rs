use std::time::Duration;

use navarch_host::Clock;
use navarch_outbound::{
    Reply, TransportError, client, exchange,
    kubernetes::{Access, Token},
    quote,
};
use reqwest::{Client, Method, RequestBuilder, StatusCode, Url, header::CONTENT_TYPE};
use secrecy::ExposeSecret as _;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;

use super::KubernetesOptions;
use crate::SchedulerError;

/// Objects per page. Even with objects of 60 KB each, a page stays below `ANSWER_LIMIT`.
const PAGE: &str = "250";
/// The maximum number of pages per list, which guards against a server that repeats its `continue`
/// token.
const PAGE_LIMIT: usize = 10_000;
/// The maximum number of attempts at a list whose `continue` token keeps expiring.
const LIST_ATTEMPTS: usize = 3;

/// The patch formats in use. Source: "Update API Objects in Place Using kubectl patch", Kubernetes
/// documentation.
#[derive(Clone, Copy)]
pub(super) enum Patch {
    /// A JSON merge patch, which replaces whole lists.
    Merge,
    /// A strategic merge patch, which updates single entries of keyed lists, such as conditions.
    Strategic,
}

/// A client for a cluster's API server.
pub(super) struct Api {
    client: Client,
    server: Url,
    token: Token,
    clock: Clock,
    timeout: Duration,
}

/// One page of a list response. Source: "Retrieving large results sets in chunks" in "Kubernetes
/// API Concepts", Kubernetes documentation.
#[derive(Deserialize)]
struct Page<T> {
    #[serde(default)]
    metadata: ListMeta,
    // This field has no default, so that a non-list response is an error instead of an empty list.
    items: Vec<T>,
}

#[derive(Default, Deserialize)]
struct ListMeta {
    /// The token for the next page. It is empty on the last page.
    #[serde(default, rename = "continue")]
    next: String,
}

/// The body of an error response. Source: "Status", common definitions in the Kubernetes API
/// reference.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Status {
    pub status: String,
    pub message: String,
    pub code: u16,
    pub details: Option<Details>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Details {
    pub kind: String,
    pub causes: Vec<Cause>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Cause {
    pub reason: String,
    pub message: String,
}

impl Status {
    pub(super) fn read(body: &[u8]) -> Self {
        serde_json::from_slice(body).unwrap_or_default()
    }

    /// Returns whether the status reports a missing object of `kind`. A 404 from a non-Kubernetes
    /// server does not count.
    pub(super) fn is_missing(&self, kind: &str) -> bool {
        self.code == 404 && self.details.as_ref().is_some_and(|details| details.kind == kind)
    }

    /// Returns the message of the first cause with the given reason.
    pub(super) fn cause(&self, reason: &str) -> Option<&str> {
        let causes = &self.details.as_ref()?.causes;
        causes.iter().find(|cause| cause.reason == reason).map(|cause| cause.message.as_str())
    }
}

impl Api {
    pub(super) fn new(options: KubernetesOptions) -> Result<Self, String> {
        let access = match &options.kubeconfig {
            Some(path) => Access::of_file(path, &options.context)?,
            None => Access::of_pod(&options.environment)?,
        };
        let server = access.server.as_str();
        let url = Url::parse(server).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        let url = url.ok_or_else(|| {
            format!(
                "the cluster's server {server:?} is not a URL; set one like \
                 https://10.0.0.1:6443 in the kubeconfig"
            )
        })?;
        Ok(Self {
            client: client(concat!("navarch/", env!("CARGO_PKG_VERSION")), access.trust)?,
            server: url,
            token: access.token,
            clock: options.clock,
            timeout: options.timeout,
        })
    }

    pub(super) fn clock(&self) -> &Clock {
        &self.clock
    }

    /// Builds an authenticated request for `path`, escaping each segment.
    async fn request(
        &self,
        method: Method,
        path: &[&str],
    ) -> Result<RequestBuilder, SchedulerError> {
        // With an empty name, DELETE would delete all objects of the kind. `Url` also drops `.` and
        // `..` segments.
        if path.iter().any(|part| matches!(*part, "" | "." | "..")) {
            let message = format!(
                "/{} has an empty, `.` or `..` path segment; specify the object's name",
                path.join("/")
            );
            return Err(SchedulerError::Refused(message));
        }
        let mut url = self.server.clone();
        // This never fails: every HTTP URL has a path.
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().extend(path);
        }
        let request = self.client.request(method, url);
        let token = self.token.read(&self.clock).await.map_err(SchedulerError::Failed)?;
        Ok(match token {
            Some(token) => request.bearer_auth(token.expose_secret()),
            None => request,
        })
    }

    async fn send(&self, request: RequestBuilder) -> Result<Reply, SchedulerError> {
        exchange(request, &self.clock, self.timeout).await.map_err(|loss| {
            SchedulerError::Failed(match loss {
                TransportError::NotSent(why) => format!(
                    "cannot connect to the API server {}: {why}; check the network, and `server` in the kubeconfig",
                    self.server
                ),
                TransportError::Lost(why) => format!(
                    "no complete response from the API server {}: {why}; check its load and its \
                     log",
                    self.server
                ),
            })
        })
    }

    pub(super) async fn get(&self, path: &[&str]) -> Result<Reply, SchedulerError> {
        self.send(self.request(Method::GET, path).await?).await
    }

    pub(super) async fn post(&self, path: &[&str], body: &Value) -> Result<Reply, SchedulerError> {
        self.send(self.request(Method::POST, path).await?.json(body)).await
    }

    pub(super) async fn delete(
        &self,
        path: &[&str],
        options: &Value,
    ) -> Result<Reply, SchedulerError> {
        self.send(self.request(Method::DELETE, path).await?.json(options)).await
    }

    pub(super) async fn patch(
        &self,
        path: &[&str],
        patch: Patch,
        body: &Value,
    ) -> Result<Reply, SchedulerError> {
        let kind = match patch {
            Patch::Merge => "application/merge-patch+json",
            Patch::Strategic => "application/strategic-merge-patch+json",
        };
        let request = self.request(Method::PATCH, path).await?.header(CONTENT_TYPE, kind);
        self.send(request.body(body.to_string())).await
    }

    /// Lists the objects of `kind` that match a field selector, or all if it is empty. `keep`
    /// filters and maps each page as it arrives.
    pub(super) async fn list<T: DeserializeOwned, U>(
        &self,
        kind: &str,
        selector: &str,
        keep: impl Fn(T) -> Option<U> + Sync,
    ) -> Result<Vec<U>, SchedulerError> {
        for _ in 0..LIST_ATTEMPTS {
            if let Some(items) = self.list_once(kind, selector, &keep).await? {
                return Ok(items);
            }
        }
        let message = format!(
            "the list of {kind} expired {LIST_ATTEMPTS} times before its last page was read; check \
             the API server's load"
        );
        Err(SchedulerError::Failed(message))
    }

    /// Reads all pages once. Returns `None` if the `continue` token expired, so that the list must
    /// restart.
    async fn list_once<T: DeserializeOwned, U>(
        &self,
        kind: &str,
        selector: &str,
        keep: &(impl Fn(T) -> Option<U> + Sync),
    ) -> Result<Option<Vec<U>>, SchedulerError> {
        let (mut items, mut next) = (Vec::new(), String::new());
        for _ in 0..PAGE_LIMIT {
            let query = [("limit", PAGE), ("fieldSelector", selector), ("continue", &next)];
            let query = query.into_iter().filter(|(_, value)| !value.is_empty());
            let request = self.request(Method::GET, &["api", "v1", kind]).await?;
            let reply = self.send(request.query(&query.collect::<Vec<_>>())).await?;
            if reply.status == StatusCode::GONE {
                return Ok(None);
            }
            let page: Page<T> = decode(&reply)?;
            items.extend(page.items.into_iter().filter_map(keep));
            next = page.metadata.next;
            if next.is_empty() {
                return Ok(Some(items));
            }
        }
        let message = format!(
            "the list of {kind} has more than {PAGE_LIMIT} pages; check that the server in the \
             kubeconfig is a Kubernetes API server"
        );
        Err(SchedulerError::Failed(message))
    }
}

/// Decodes the object in a 200 response, or converts any other response to an error.
pub(super) fn decode<T: DeserializeOwned>(reply: &Reply) -> Result<T, SchedulerError> {
    if reply.status != StatusCode::OK {
        return Err(refused(reply));
    }
    serde_json::from_slice(&reply.body).map_err(|error| {
        let error = quote(error.to_string().as_bytes());
        SchedulerError::Failed(format!(
            "cannot decode the API server's response: {error}; check that the server in the \
             kubeconfig is a Kubernetes API server"
        ))
    })
}

/// Converts an error response to an error that includes the remedy.
pub(super) fn refused(reply: &Reply) -> SchedulerError {
    let status = Status::read(&reply.body);
    let detail =
        if status.message.is_empty() { &reply.body[..] } else { status.message.as_bytes() };
    let detail = quote(detail);
    match reply.status {
        StatusCode::UNAUTHORIZED => SchedulerError::Refused(format!(
            "the API server rejected Navarch's token or certificate ({detail}); create a token: \
             kubectl create token navarch-scheduler"
        )),
        // Admission webhooks also return 403, but only RBAC denials contain "cannot".
        StatusCode::FORBIDDEN if detail.contains(" cannot ") => SchedulerError::Refused(format!(
            "{detail}; to grant the permission, set the service account's namespace in the last \
             line of deploy/kubernetes/scheduler.yaml and apply that file"
        )),
        StatusCode::NOT_FOUND if status.code == 0 => SchedulerError::Refused(format!(
            "the server is not a Kubernetes API server ({detail}); correct `server` in the kubeconfig"
        )),
        // These HTTP status codes mean a concurrent change or an overloaded server, so a retry may
        // succeed.
        StatusCode::CONFLICT | StatusCode::GONE | StatusCode::TOO_MANY_REQUESTS => {
            SchedulerError::Failed(detail)
        }
        code if code.is_client_error() => SchedulerError::Refused(detail),
        code => SchedulerError::Failed(format!("the API server returned {code}: {detail}")),
    }
}
