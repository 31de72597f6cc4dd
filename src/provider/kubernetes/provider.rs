use std::time::Duration;

use async_trait::async_trait;
use navarch_proto::fleet::ProviderSpec;
use reqwest::{Method, RequestBuilder, StatusCode};
use serde_json::{Value, json};

use super::{
    connection::Connection,
    errors::refused,
    pod::{Page, Pod, PodDefaults, is_value},
};
use crate::{
    InstanceType, Machine, Order, Provider, ProviderError, Termination,
    call_kind::{Kind, after_acceptance},
    cloud::{Caller, CloudOptions},
    container::{ContainerBoot, offers},
    environment::Environment,
};

/// Number of Pods requested per page.
const PAGE: &str = "500";
/// Maximum number of pages per listing, as a guard against endless pagination.
const PAGE_LIMIT: usize = 10_000;
/// Default time that a Pod may wait to be scheduled.
const SCHEDULE_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The provider for one namespace of a Kubernetes cluster.
pub(crate) struct KubernetesProvider {
    api: Connection,
    namespace: String,
    defaults: PodDefaults,
    pub(super) schedule_timeout: Duration,
}

impl KubernetesProvider {
    pub(crate) fn new(
        spec: &ProviderSpec,
        environment: &Environment,
        caller: Caller<'_>,
    ) -> Result<Self, String> {
        let options = CloudOptions(spec);
        let api = Connection::new(options, environment, caller)?;
        let named = [options.text("namespace"), &api.namespace, "default"];
        let namespace = named.into_iter().find(|name| !name.is_empty()).unwrap_or_default();
        let defaults = PodDefaults {
            image: options.text("image").to_owned(),
            fake_gpus: options.text("gpus") == "fake",
            gpu_count: spec.gpu_count,
            node_selectors: options.map("node_selectors"),
            prices: options.prices(),
        };
        if defaults.image.is_empty() {
            return Err(
                "no image is configured; set `image` to a container image that starts the agent"
                    .to_owned(),
            );
        }
        let timeout = options.text("schedule_timeout").parse().map(Duration::from_millis);
        Ok(Self {
            namespace: namespace.to_owned(),
            api,
            defaults,
            schedule_timeout: timeout.unwrap_or(SCHEDULE_TIMEOUT),
        })
    }

    /// Builds an authenticated request for the Pod collection or, with `name`, for one Pod.
    async fn request(
        &self,
        method: Method,
        name: Option<&str>,
    ) -> Result<RequestBuilder, ProviderError> {
        let mut path = vec!["api", "v1", "namespaces", self.namespace.as_str(), "pods"];
        path.extend(name);
        self.api.request(method, &path).await
    }

    async fn read(&self, name: &str) -> Result<Option<Pod>, ProviderError> {
        let request = self.request(Method::GET, Some(name)).await?;
        let reply = self.api.send(request, Kind::Read).await?;
        match reply.status {
            StatusCode::OK => Kind::Read.decode(&reply).map(Some),
            // The 404 must refer to the Pod. A 404 for the namespace does not show that the Pod is
            // gone.
            StatusCode::NOT_FOUND if refers_to_pod(&reply.body) => Ok(None),
            _ => Err(refused(Kind::Read, &reply)),
        }
    }

    /// Deletes a Pod. Returns `false` if it does not exist or its resource version differs from
    /// `version`.
    async fn delete(
        &self,
        name: &str,
        version: Option<&str>,
        session: u64,
    ) -> Result<bool, ProviderError> {
        let mut options = json!({ "apiVersion": "v1", "kind": "DeleteOptions" });
        if let Some(version) = version {
            options["preconditions"] = json!({ "resourceVersion": version });
        }
        let request = self.request(Method::DELETE, Some(name)).await?.json(&options);
        let reply = self.api.change(request, session).await?;
        match reply.status {
            StatusCode::OK | StatusCode::ACCEPTED => Ok(true),
            StatusCode::NOT_FOUND if refers_to_pod(&reply.body) => Ok(false),
            StatusCode::CONFLICT => Ok(false),
            _ => Err(refused(Kind::Change, &reply)),
        }
    }

    /// Waits until the Pod is scheduled. On timeout, deletes it and returns a capacity error, so
    /// that another provider can be tried.
    async fn wait_until_scheduled(
        &self,
        name: &str,
        session: u64,
    ) -> Result<Machine, ProviderError> {
        let until = self.api.clock.now() + self.schedule_timeout;
        loop {
            let is_late = self.api.clock.now() >= until;
            match self.read(name).await {
                Ok(Some(pod)) if pod.is_scheduled() => return Ok(self.defaults.machine(pod)),
                Ok(Some(pod)) if is_late => {
                    let version = Some(pod.version()).filter(|version| !version.is_empty());
                    if self.delete(name, version, session).await.map_err(after_acceptance)? {
                        let why =
                            format!("the Pod cannot be scheduled on any node: {}", pod.waits_for());
                        return Err(ProviderError::Capacity(why));
                    }
                }
                Ok(Some(_)) => {}
                Ok(None) => {
                    let message = "the Pod was deleted before it was scheduled".to_owned();
                    return Err(ProviderError::Capacity(message));
                }
                Err(error) if is_late => return Err(after_acceptance(error)),
                Err(_) => {}
            }
            self.api.clock.sleep(POLL_INTERVAL).await;
        }
    }
}

/// Returns whether a 404 response refers to the Pod, as opposed to its namespace.
fn refers_to_pod(body: &[u8]) -> bool {
    let status: Value = serde_json::from_slice(body).unwrap_or_default();
    status["details"]["kind"] == "pods"
}

#[async_trait]
impl Provider for KubernetesProvider {
    async fn order(&self, order: &Order, session: u64) -> Result<Machine, ProviderError> {
        let terms = crate::OrderTerms::of(order)?;
        let boot = ContainerBoot::read(&terms.spec.user_data)?;
        let request =
            self.request(Method::POST, None).await?.json(&self.defaults.pod(&terms, boot));
        let reply = self.api.change(request, session).await?;
        match reply.status {
            // A conflict means that an earlier attempt already created this Pod.
            StatusCode::CREATED | StatusCode::OK | StatusCode::CONFLICT => {}
            _ => return Err(refused(Kind::Change, &reply)),
        }
        self.wait_until_scheduled(&terms.spec.name, session).await
    }

    fn remembers_orders(&self) -> bool {
        false
    }

    async fn get(&self, provider_ref: &str) -> Result<Option<Machine>, ProviderError> {
        Ok(self.read(provider_ref).await?.map(|pod| self.defaults.machine(pod)))
    }

    async fn list(&self, (name, value): (&str, &str)) -> Result<Vec<Machine>, ProviderError> {
        let selector = if is_value(value) { format!("{name}={value}") } else { name.to_owned() };
        let (mut machines, mut next) = (Vec::new(), String::new());
        for _ in 0..PAGE_LIMIT {
            let mut query = vec![("labelSelector", selector.as_str()), ("limit", PAGE)];
            if !next.is_empty() {
                query.push(("continue", &next));
            }
            let request = self.request(Method::GET, None).await?.query(&query);
            let reply = self.api.send(request, Kind::Read).await?;
            if reply.status != StatusCode::OK {
                return Err(refused(Kind::Read, &reply));
            }
            let page: Page = Kind::Read.decode(&reply)?;
            machines.extend(page.items.into_iter().map(|pod| self.defaults.machine(pod)));
            next = page.metadata.next;
            if next.is_empty() {
                machines.retain(|one| one.labels.get(name).is_some_and(|label| label == value));
                machines.sort_by(|left, right| left.id.cmp(&right.id));
                return Ok(machines);
            }
        }
        Err(ProviderError::Unanswered(
            "cannot list all machines: the list of Pods has too many pages".to_owned(),
        ))
    }

    async fn terminate(
        &self,
        provider_ref: &str,
        session: u64,
    ) -> Result<Termination, ProviderError> {
        Ok(match self.delete(provider_ref, None, session).await? {
            true => Termination::Accepted,
            false => Termination::NeverExisted,
        })
    }

    fn may_restart(&self) -> bool {
        false
    }

    async fn instance_types(&self) -> Result<Vec<InstanceType>, ProviderError> {
        Ok(offers(&self.defaults.prices))
    }
}
