use std::{collections::BTreeMap, time::Duration};

use async_trait::async_trait;
use navarch_outbound::Reply;
use navarch_proto::fleet::ProviderSpec;
use reqwest::{Method, RequestBuilder, StatusCode};
use serde::Deserialize;
use serde_json::json;
use tokio::sync::OnceCell;

use super::wire::{ContainerDefaults, Inspected, Listed, ca_archive, container};
use crate::{
    InstanceType, Machine, MachineState, Order, Provider, ProviderError, Restart, Termination,
    call_kind::{Kind, after_acceptance, quote},
    cloud::{Caller, CloudApi, CloudOptions, is_older},
    container::{ContainerBoot, offers},
    timestamp::millis,
};

const SOCKET: &str = "/var/run/docker.sock";
/// Age up to which a terminated container is kept, so that its name stays reserved.
const RETENTION: Duration = Duration::from_secs(24 * 3_600);
/// Maximum age of a launch request that may be sent. An older request's container may already have
/// been removed.
const MAX_REQUEST_AGE: Duration = Duration::from_secs(20 * 3_600);
/// Seconds that a container has to exit before it is killed.
const GRACE: &str = "10";

/// The provider that uses the Docker daemon on the leader's machine.
pub(crate) struct DockerProvider {
    api: CloudApi,
    defaults: ContainerDefaults,
    /// The daemon's API version, such as `v1.41`. It is queried because new daemons reject old
    /// versions.
    version: OnceCell<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Version {
    api_version: String,
}

/// The body of a Docker error response.
#[derive(Deserialize)]
struct Refusal {
    message: String,
}

impl DockerProvider {
    pub(crate) fn new(spec: &ProviderSpec, caller: Caller<'_>) -> Result<Self, String> {
        let options = CloudOptions(spec);
        let image = options.text("image").to_owned();
        if image.is_empty() {
            return Err("no image is configured; set `image` (deploy/image.sh builds navarch:dev)"
                .to_owned());
        }
        let socket = options.text("socket");
        let socket = if socket.is_empty() { SOCKET } else { socket };
        let defaults = ContainerDefaults {
            image,
            network: options.text("network").to_owned(),
            has_gpus: options.text("gpus") == "nvidia",
            gpu_count: spec.gpu_count,
        };
        let api = CloudApi::on_socket(socket, caller)?;
        Ok(Self { api, defaults, version: OnceCell::new() })
    }

    async fn request(
        &self,
        method: Method,
        path: &[&str],
    ) -> Result<RequestBuilder, ProviderError> {
        let version = self.version.get_or_try_init(async || {
            let request = self.api.request(Method::GET, &["version"]);
            let reply = self.api.send(request, Kind::Read).await?;
            let version: Version = Kind::Read.decode(&reply)?;
            Ok::<_, ProviderError>(format!("v{}", version.api_version))
        });
        let path = [&[version.await?.as_str(), "containers"], path].concat();
        Ok(self.api.request(method, &path))
    }

    async fn change(&self, request: RequestBuilder, session: u64) -> Result<Reply, ProviderError> {
        self.api.send(self.api.with_session(request, session), Kind::Change).await
    }

    async fn inspect(&self, name: &str) -> Result<Option<Inspected>, ProviderError> {
        let request = self.request(Method::GET, &[name, "json"]).await?;
        let reply = self.api.send(request, Kind::Read).await?;
        match reply.status {
            StatusCode::OK => Kind::Read.decode(&reply).map(Some),
            StatusCode::NOT_FOUND => Ok(None),
            _ => Err(refused(Kind::Read, &reply)),
        }
    }

    /// Starts a created container. Returns the daemon's error message if it refuses.
    async fn start(
        &self,
        name: &str,
        ca: &str,
        session: u64,
    ) -> Result<Option<String>, ProviderError> {
        if !ca.is_empty() {
            let request = self.request(Method::PUT, &[name, "archive"]).await?;
            let request = request.query(&[("path", "/")]).body(ca_archive(ca));
            let reply = self.change(request, session).await?;
            if !reply.status.is_success() {
                return Ok(Some(error_text(&reply)));
            }
        }
        let request = self.request(Method::POST, &[name, "start"]).await?;
        let reply = self.change(request, session).await?;
        let has_started = reply.status.is_success() || reply.status == StatusCode::NOT_MODIFIED;
        Ok((!has_started).then(|| error_text(&reply)))
    }

    async fn remove(&self, name: &str) -> Result<(), ProviderError> {
        let request = self.request(Method::DELETE, &[name]).await?;
        let request = request.query(&[("force", "true"), ("v", "true")]);
        let reply = self.api.send(request, Kind::Change).await?;
        if reply.status.is_success() || reply.status == StatusCode::NOT_FOUND {
            return Ok(());
        }
        Err(refused(Kind::Change, &reply))
    }
}

fn error_text(reply: &Reply) -> String {
    let refusal: Option<Refusal> = serde_json::from_slice(&reply.body).ok();
    let message = refusal.map_or_else(|| quote(&reply.body), |it| quote(it.message.as_bytes()));
    format!("{}: {message}", reply.status)
}

fn refused(kind: Kind, reply: &Reply) -> ProviderError {
    match reply.status {
        StatusCode::BAD_REQUEST | StatusCode::NOT_FOUND => {
            ProviderError::Invalid(error_text(reply))
        }
        status if status.is_client_error() => ProviderError::Unauthorized(error_text(reply)),
        _ => kind.unsettled(error_text(reply)),
    }
}

#[async_trait]
impl Provider for DockerProvider {
    async fn order(&self, order: &Order, session: u64) -> Result<Machine, ProviderError> {
        let (name, terms) = (order.instance_id.as_str(), crate::OrderTerms::of(order)?);
        let boot = ContainerBoot::read(&terms.spec.user_data)?;
        let ca = boot.ca.clone();
        if !is_older(name, MAX_REQUEST_AGE, &self.api.clock) {
            let request = self.request(Method::POST, &["create"]).await?;
            let request =
                request.query(&[("name", name)]).json(&container(&self.defaults, &terms, boot));
            let reply = self.change(request, session).await?;
            // A conflict means that an earlier attempt already created the container.
            if !reply.status.is_success() && reply.status != StatusCode::CONFLICT {
                return Err(refused(Kind::Change, &reply));
            }
        }
        let Some(found) = self.inspect(name).await.map_err(after_acceptance)? else {
            let message = "the container does not exist: it was removed, or the launch request is \
                           too old to resend";
            return Err(ProviderError::Invalid(message.to_owned()));
        };
        if found.state.status != "created" {
            return Ok(found.into());
        }
        if let Some(why) = self.start(name, &ca, session).await.map_err(after_acceptance)? {
            // A container that cannot start is removed before the launch is reported as failed, so
            // that it cannot start later.
            self.remove(name).await.map_err(after_acceptance)?;
            return Err(ProviderError::Invalid(format!("the container cannot start: {why}")));
        }
        let found = self.inspect(name).await.map_err(after_acceptance)?;
        found.map(Machine::from).ok_or_else(|| {
            ProviderError::Ambiguous("the container disappeared right after it started".to_owned())
        })
    }

    async fn get(&self, provider_ref: &str) -> Result<Option<Machine>, ProviderError> {
        Ok(self.inspect(provider_ref).await?.map(Machine::from))
    }

    async fn list(&self, (name, value): (&str, &str)) -> Result<Vec<Machine>, ProviderError> {
        let filters = json!({ "label": [format!("{name}={value}")] }).to_string();
        let request = self.request(Method::GET, &["json"]).await?;
        let request = request.query(&[("all", "true"), ("filters", &filters)]);
        let reply = self.api.send(request, Kind::Read).await?;
        if reply.status != StatusCode::OK {
            return Err(refused(Kind::Read, &reply));
        }
        let listed: Vec<Listed> = Kind::Read.decode(&reply)?;
        let mut machines: Vec<_> = listed.into_iter().map(Machine::from).collect();
        machines.sort_by(|left, right| left.id.cmp(&right.id));
        let now = self.api.clock.wall_ms();
        let is_old = |one: &Machine| {
            let age = one.created_at_ms.map(|at| now.saturating_sub(at));
            one.state == MachineState::Terminated && age.is_some_and(|age| age > millis(RETENTION))
        };
        // Remove old terminated containers here, because nothing else cleans them up.
        for one in machines.iter().filter(|one| is_old(one)) {
            self.remove(&one.id).await?;
        }
        machines.retain(|one| !is_old(one));
        Ok(machines)
    }

    async fn terminate(
        &self,
        provider_ref: &str,
        session: u64,
    ) -> Result<Termination, ProviderError> {
        let Some(found) = self.inspect(provider_ref).await? else {
            return Ok(Termination::NeverExisted);
        };
        if found.state.status == "created" {
            // A container that never started cannot be stopped. Remove it, so that it cannot start
            // later.
            return self.remove(provider_ref).await.map(|()| Termination::Gone);
        }
        let request = self.request(Method::POST, &[provider_ref, "stop"]).await?;
        let reply = self.change(request.query(&[("t", GRACE)]), session).await?;
        match reply.status {
            StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED => Ok(Termination::Gone),
            StatusCode::NOT_FOUND => Ok(Termination::NeverExisted),
            _ => Err(refused(Kind::Change, &reply)),
        }
    }

    async fn restart(&self, provider_ref: &str, session: u64) -> Result<Restart, ProviderError> {
        let request = self.request(Method::POST, &[provider_ref, "restart"]).await?;
        let reply = self.change(request.query(&[("t", GRACE)]), session).await?;
        match reply.status {
            StatusCode::NO_CONTENT => Ok(Restart::Begun),
            StatusCode::NOT_FOUND => Ok(Restart::NeverExisted),
            _ => Err(refused(Kind::Change, &reply)),
        }
    }

    async fn instance_types(&self) -> Result<Vec<InstanceType>, ProviderError> {
        Ok(offers(&BTreeMap::new()))
    }
}
