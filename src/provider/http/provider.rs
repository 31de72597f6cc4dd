use std::{
    collections::{BTreeMap, HashSet},
    net::IpAddr,
    sync::atomic::{AtomicBool, Ordering},
};

use async_trait::async_trait;
use navarch_outbound::{Reply, exchange};
use reqwest::{
    Client, Method, RequestBuilder, StatusCode, Url,
    header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue},
};
use secrecy::ExposeSecret;

use super::{
    options::{HttpOptions, HttpOptionsError},
    wire::{Entry, Listed, Page, log_malformed},
};
use crate::{
    HostFault, InstanceType, Machine, MachineLocation, Order, Provider, ProviderError, Restart,
    Termination,
    call_kind::{Kind, quote},
};

/// Number of machines requested per page.
const PAGE_SIZE: &str = "500";

/// Maximum number of pages per listing, as a guard against endless pagination.
const PAGE_LIMIT: usize = 10_000;

/// Maximum length of a machine ID in bytes.
const ID_LIMIT: usize = 256;

/// A provider that calls a cloud through the HTTP provider protocol.
pub struct HttpProvider {
    client: Client,
    base: Url,
    authorization: Option<HeaderValue>,
    options: HttpOptions,
    /// Whether the cloud has reported the network topology of any machine, in a launch response or
    /// a listing.
    has_topology: AtomicBool,
}

impl HttpProvider {
    /// Creates a provider without connecting to it.
    ///
    /// # Errors
    /// Returns [`HttpOptionsError`] if the options are invalid.
    pub fn new(options: HttpOptions) -> Result<Self, HttpOptionsError> {
        Self::through(options, "")
    }

    /// Like [`Self::new`], with the URL of a proxy, which may be empty.
    pub(crate) fn through(options: HttpOptions, proxy: &str) -> Result<Self, HttpOptionsError> {
        let base = options.base()?;
        let client = options.client(&base, proxy)?;
        if options.token.is_some() && base.scheme() == "http" && !is_loopback(&base) {
            tracing::warn!(url = %base, "the provider's token is sent unencrypted; use https");
        }
        let authorization = match &options.token {
            Some(token) => {
                let text = format!("Bearer {}", token.expose_secret());
                let mut value =
                    HeaderValue::from_str(&text).map_err(|_| HttpOptionsError::Token)?;
                value.set_sensitive(true);
                Some(value)
            }
            None => None,
        };
        Ok(Self { client, base, authorization, options, has_topology: AtomicBool::new(false) })
    }

    fn request(&self, method: Method, path: &[&str]) -> RequestBuilder {
        let mut url = self.base.clone();
        // A validated base URL always accepts path segments.
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().push("v1").extend(path);
        }
        let request = self.client.request(method, url);
        match &self.authorization {
            Some(value) => request.header(AUTHORIZATION, value.clone()),
            None => request,
        }
    }

    /// Sends a request with the leader's session ID in the `navarch-session` header. Reads send 0.
    async fn send(
        &self,
        request: RequestBuilder,
        session: u64,
        kind: Kind,
    ) -> Result<Reply, ProviderError> {
        let request = request.header("navarch-session", session);
        exchange(request, &self.options.clock, self.options.timeout)
            .await
            .map_err(|loss| kind.lost(loss))
    }

    async fn page(&self, label: &str, token: &str) -> Result<Page, ProviderError> {
        let mut query = vec![("label", label), ("page_size", PAGE_SIZE)];
        if !token.is_empty() {
            query.push(("page_token", token));
        }
        let request = self.request(Method::GET, &["instances"]).query(&query);
        let reply = self.send(request, 0, Kind::Read).await?;
        match reply.status {
            StatusCode::OK => Kind::Read.decode(&reply),
            _ => Err(Kind::Read.refused(&reply)),
        }
    }

    async fn entries(&self, label: (&str, &str)) -> Result<Vec<Entry>, ProviderError> {
        let (name, value) = label;
        let filter = format!("{name}={value}");
        let mut machines = BTreeMap::new();
        let mut tokens = HashSet::new();
        let mut token = String::new();
        loop {
            let page = self.page(&filter, &token).await?;
            for listed in page.instances {
                let entry = match listed {
                    Listed::Machine(entry) => *entry,
                    // Skip a malformed entry instead of failing the listing. Its instance is looked
                    // up by ID separately.
                    Listed::Odd(machine) => {
                        log_malformed(&machine);
                        continue;
                    }
                };
                let machine = &entry.machine;
                check_id(machine, Kind::Read)?;
                // Filter the listed machines again, so that a provider that ignores the filter
                // cannot make Navarch modify machines that it does not own.
                if machine.labels.get(name).is_some_and(|label| label == value) {
                    self.note_topology(&entry);
                    machines.insert(machine.id.clone(), entry);
                }
            }
            token = page.next_page_token.unwrap_or_default();
            if token.is_empty() {
                return Ok(machines.into_values().collect());
            }
            if !tokens.insert(token.clone()) || tokens.len() >= PAGE_LIMIT {
                let token = quote(token.as_bytes());
                return Err(ProviderError::Unanswered(format!(
                    "pagination of the machine list does not end: page token {token:?} was \
                     repeated, or there are more than {PAGE_LIMIT} pages"
                )));
            }
        }
    }

    fn note_topology(&self, entry: &Entry) {
        if !self.has_topology() && !entry.location().is_unknown() {
            self.has_topology.store(true, Ordering::Relaxed);
        }
    }

    /// Sends a request to an optional endpoint, which the cloud may not implement.
    async fn send_optional(
        &self,
        request: RequestBuilder,
        provider_ref: &str,
        session: u64,
    ) -> Result<Restart, ProviderError> {
        let reply = self.send(request, session, Kind::Change).await?;
        match reply.status {
            StatusCode::OK | StatusCode::ACCEPTED | StatusCode::NO_CONTENT => Ok(Restart::Begun),
            StatusCode::NOT_FOUND
            | StatusCode::METHOD_NOT_ALLOWED
            | StatusCode::NOT_IMPLEMENTED => Ok(match self.get(provider_ref).await? {
                Some(_) => Restart::NotOffered,
                None => Restart::NeverExisted,
            }),
            _ => Err(Kind::Change.refused(&reply)),
        }
    }
}

#[async_trait]
impl Provider for HttpProvider {
    async fn order(&self, order: &Order, session: u64) -> Result<Machine, ProviderError> {
        let key = HeaderValue::from_str(&order.instance_id).map_err(|_| {
            let id = quote(order.instance_id.as_bytes());
            ProviderError::Invalid(format!("instance id {id:?} is not a valid HTTP header value"))
        })?;
        let request = self
            .request(Method::POST, &["instances"])
            .header("idempotency-key", key)
            .header(CONTENT_TYPE, "application/json")
            .body(order.request_body.clone());
        let reply = self.send(request, session, Kind::Change).await?;
        match reply.status {
            StatusCode::OK | StatusCode::CREATED => {
                let entry: Entry = Kind::Change.decode(&reply)?;
                self.note_topology(&entry);
                let machine = entry.machine;
                check_id(&machine, Kind::Change)?;
                check_key(&machine, order)?;
                Ok(machine)
            }
            _ => Err(Kind::Change.refused(&reply)),
        }
    }

    async fn get(&self, provider_ref: &str) -> Result<Option<Machine>, ProviderError> {
        check_ref(provider_ref)?;
        let request = self.request(Method::GET, &["instances", provider_ref]);
        let reply = self.send(request, 0, Kind::Read).await?;
        match reply.status {
            StatusCode::OK => {
                let machine: Machine = Kind::Read.decode(&reply)?;
                if machine.id == provider_ref {
                    Ok(Some(machine))
                } else {
                    let other = quote(machine.id.as_bytes());
                    Err(ProviderError::Unanswered(format!(
                        "requested machine {provider_ref:?}, but the response is for {other:?}"
                    )))
                }
            }
            StatusCode::NOT_FOUND => Ok(None),
            _ => Err(Kind::Read.refused(&reply)),
        }
    }

    async fn list(&self, label: (&str, &str)) -> Result<Vec<Machine>, ProviderError> {
        Ok(self.entries(label).await?.into_iter().map(|entry| entry.machine).collect())
    }

    fn has_topology(&self) -> bool {
        self.has_topology.load(Ordering::Relaxed)
    }

    async fn locations(
        &self,
        label: (&str, &str),
        _: &[&str],
    ) -> Result<Vec<MachineLocation>, ProviderError> {
        Ok(self.entries(label).await?.iter().map(Entry::location).collect())
    }

    async fn terminate(
        &self,
        provider_ref: &str,
        session: u64,
    ) -> Result<Termination, ProviderError> {
        check_ref(provider_ref)?;
        let request = self.request(Method::DELETE, &["instances", provider_ref]);
        let reply = self.send(request, session, Kind::Change).await?;
        match reply.status {
            StatusCode::ACCEPTED => Ok(Termination::Accepted),
            StatusCode::NO_CONTENT => Ok(Termination::Gone),
            StatusCode::NOT_FOUND => Ok(Termination::NeverExisted),
            _ => Err(Kind::Change.refused(&reply)),
        }
    }

    /// Restarts a machine through an optional endpoint of the protocol. A cloud without that
    /// endpoint does not support restarts.
    async fn restart(&self, provider_ref: &str, session: u64) -> Result<Restart, ProviderError> {
        check_ref(provider_ref)?;
        let request = self.request(Method::POST, &["instances", provider_ref, "restart"]);
        self.send_optional(request, provider_ref, session).await
    }

    async fn repair_host(
        &self,
        provider_ref: &str,
        fault: &HostFault,
        session: u64,
    ) -> Result<Restart, ProviderError> {
        check_ref(provider_ref)?;
        let request = self.request(Method::POST, &["instances", provider_ref, "repair"]);
        self.send_optional(
            request.header("idempotency-key", &fault.id).json(fault),
            provider_ref,
            session,
        )
        .await
    }

    async fn instance_types(&self) -> Result<Vec<InstanceType>, ProviderError> {
        let request = self.request(Method::GET, &["instance-types"]);
        let reply = self.send(request, 0, Kind::Read).await?;
        match reply.status {
            StatusCode::OK => Kind::Read.decode(&reply),
            _ => Err(Kind::Read.refused(&reply)),
        }
    }
}

fn is_loopback(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default();
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let address: Result<IpAddr, _> = host.parse();
    host == "localhost" || address.is_ok_and(|address| address.is_loopback())
}

pub(super) fn check_id(machine: &Machine, kind: Kind) -> Result<(), ProviderError> {
    usable_id(&machine.id).map_err(|reason| {
        let id = quote(machine.id.as_bytes());
        kind.unsettled(format!("the response contains a machine id {id:?} that {reason}"))
    })
}

/// Checks that a launch response has the request's idempotency key. With another key, the launch's
/// result is unknown.
fn check_key(machine: &Machine, order: &Order) -> Result<(), ProviderError> {
    if machine.idempotency_key.is_empty() || machine.idempotency_key == order.instance_id {
        return Ok(());
    }
    Err(ProviderError::Ambiguous(format!(
        "the launch request had idempotency key {:?}, but the provider returned machine {:?} \
         with key {:?}",
        order.instance_id,
        machine.id,
        quote(machine.idempotency_key.as_bytes())
    )))
}

/// Checks that a machine ID is safe to use as a URL path segment.
fn check_ref(provider_ref: &str) -> Result<(), ProviderError> {
    usable_id(provider_ref).map_err(|reason| {
        let id = quote(provider_ref.as_bytes());
        ProviderError::Invalid(format!("machine id {id:?} {reason}"))
    })
}

fn usable_id(id: &str) -> Result<(), &'static str> {
    if id.is_empty() {
        Err("is empty")
    } else if id.len() > ID_LIMIT {
        Err("is longer than 256 bytes")
    } else if id.chars().any(char::is_control) {
        Err("has control characters")
    } else if id == "." || id == ".." {
        Err("would change the request path")
    } else {
        Ok(())
    }
}
