use std::{
    collections::{BTreeMap, HashMap},
    time::Duration,
};

use async_trait::async_trait;
use navarch_config::LAMBDA_URL;
use navarch_host::Mutex;
use navarch_outbound::Reply;
use navarch_proto::fleet::ProviderSpec;
use reqwest::{Method, RequestBuilder, StatusCode};
use secrecy::{ExposeSecret as _, SecretString};
use serde::de::DeserializeOwned;
use serde_json::json;

use super::{
    errors::{is_missing, refused},
    wire::{Answer, Instance, Launch, Launched, Offer},
};
use crate::{
    CallRate, InstanceType, Machine, MachineState, Order, OrderCheck, OrderSpec, Provider,
    ProviderError, Restart, Termination,
    call_kind::Kind,
    cloud::{Caller, CloudApi, CloudOptions, with_label},
    http::HttpOptionsError,
};

/// Lambda allows one call per second and one launch per 12 s ("Rate limits" in the API
/// specification). These rates are slightly lower, because calls arrive unevenly.
const CALLS: CallRate = CallRate { at_once: 1, interval: Duration::from_millis(1_050) };
const LAUNCHES: CallRate = CallRate { at_once: 1, interval: Duration::from_millis(12_250) };

/// The provider for one Lambda Cloud account.
pub(crate) struct LambdaProvider {
    api: CloudApi,
    key: SecretString,
    image: String,
    file_systems: Vec<String>,
    /// Cache of Lambda's machine IDs, by the name that Navarch uses as the ID.
    ids: Mutex<HashMap<String, String>>,
}

impl LambdaProvider {
    pub(crate) fn new(
        spec: &ProviderSpec,
        key: SecretString,
        caller: Caller<'_>,
    ) -> Result<Self, HttpOptionsError> {
        let options = CloudOptions(spec);
        Ok(Self {
            api: CloudApi::new(spec, LAMBDA_URL, caller)?,
            key,
            image: options.text("image").to_owned(),
            file_systems: options.list("file_systems"),
            ids: Mutex::default(),
        })
    }

    fn request(&self, method: Method, path: &[&str]) -> RequestBuilder {
        let path: Vec<_> = ["api", "v1"].into_iter().chain(path.iter().copied()).collect();
        self.api.request(method, &path).bearer_auth(self.key.expose_secret())
    }

    async fn read<T: DeserializeOwned>(&self, path: &[&str]) -> Result<T, ProviderError> {
        let reply = self.api.send(self.request(Method::GET, path), Kind::Read).await?;
        data(&reply, Kind::Read)
    }

    /// Lists all machines of the account. Each is identified by its original name or, if that is
    /// empty or a duplicate, by its Lambda ID.
    async fn machines(&self) -> Result<Vec<Machine>, ProviderError> {
        let mut listed: Vec<Instance> = self.read(&["instances"]).await?;
        let mut ids = self.ids.lock();
        let name = |one: &Instance| {
            one.launch_name().or(one.name.as_deref()).unwrap_or_default().to_owned()
        };
        // Navarch uses a Lambda machine's name as its ID, but names need not be unique. Among
        // duplicates, the machine that already had the ID keeps it. Machines that Navarch tagged
        // come next.
        listed.sort_by_cached_key(|one| {
            (ids.get(&name(one)) != Some(&one.id), one.launch_name().is_none(), one.id.clone())
        });
        let mut found = HashMap::new();
        let mut machines = Vec::new();
        for one in listed {
            let name =
                Some(name(&one)).filter(|name| !name.is_empty() && !found.contains_key(name));
            let id = name.unwrap_or_else(|| one.id.clone());
            found.insert(id.clone(), one.id.clone());
            machines.push(one.into_machine(id));
        }
        // Old cache entries are kept, so that a machine that is missing from one listing can still
        // be looked up by its Lambda ID.
        ids.extend(found);
        Ok(machines)
    }

    /// Returns Lambda's ID for a machine, or `None` if the machine has not appeared in any listing.
    async fn id_of(&self, provider_ref: &str) -> Result<Option<String>, ProviderError> {
        let known = |ids: &Mutex<HashMap<String, String>>| ids.lock().get(provider_ref).cloned();
        if let Some(id) = known(&self.ids) {
            return Ok(Some(id));
        }
        self.machines().await?;
        self.api.clock.sleep(CALLS.interval).await;
        Ok(known(&self.ids))
    }

    async fn operate(
        &self,
        operation: &str,
        id: &str,
        session: u64,
    ) -> Result<Option<Reply>, ProviderError> {
        let request = self.request(Method::POST, &["instance-operations", operation]);
        let request = request.json(&json!({ "instance_ids": [id] }));
        let request = self.api.with_session(request, session);
        let reply = self.api.send(request, Kind::Change).await?;
        match reply.status {
            StatusCode::OK => Ok(Some(reply)),
            _ if is_missing(&reply) => Ok(None),
            _ => Err(refused(Kind::Change, &reply)),
        }
    }

    /// Describes a newly launched machine using only the data in its launch request.
    fn machine_from_request(order: &Order, spec: OrderSpec) -> Machine {
        Machine {
            id: spec.name.clone(),
            name: spec.name,
            idempotency_key: order.instance_id.clone(),
            instance_type: spec.instance_type,
            region: spec.region,
            zone: String::new(),
            state: MachineState::Provisioning,
            ip: None,
            ssh_port: Some(22),
            gpu_count: 0,
            gpu_type: String::new(),
            price_per_hour: 0.0,
            labels: spec.labels,
            created_at_ms: None,
            terminated_at_ms: None,
        }
    }
}

fn data<T: DeserializeOwned>(reply: &Reply, kind: Kind) -> Result<T, ProviderError> {
    match reply.status {
        StatusCode::OK => kind.decode::<Answer<T>>(reply).map(|answer| answer.data),
        _ => Err(refused(kind, reply)),
    }
}

/// Checks the settings that Lambda requires, to produce clearer errors than the API does.
fn check(spec: &OrderSpec) -> Result<(), ProviderError> {
    if spec.region.is_empty() {
        let message = "Lambda needs a region; set it for the pool or the provider";
        return Err(ProviderError::Invalid(message.to_owned()));
    }
    if spec.key_name().is_none() {
        let message =
            "Lambda needs an SSH key: set `ssh_keys` to the name of a key in the Lambda account";
        return Err(ProviderError::Invalid(message.to_owned()));
    }
    Ok(())
}

#[async_trait]
impl Provider for LambdaProvider {
    async fn order(&self, order: &Order, session: u64) -> Result<Machine, ProviderError> {
        let terms = crate::OrderTerms::of(order)?;
        let spec = &terms.spec;
        check(spec)?;
        let launch = Launch::new(spec, terms.image_or(&self.image), &self.file_systems);
        let request = self.request(Method::POST, &["instance-operations", "launch"]).json(&launch);
        let request = self.api.with_session(request, session);
        let reply = self.api.send(request, Kind::Change).await?;
        let Launched { instance_ids } = data(&reply, Kind::Change)?;
        let Some(id) = instance_ids.into_iter().next() else {
            let message = "the launch was accepted, but no machine id was returned".to_owned();
            return Err(ProviderError::Ambiguous(message));
        };
        {
            let mut ids = self.ids.lock();
            ids.insert(spec.name.clone(), id.clone());
        }
        // Fetch the machine's price and GPUs. The launch has succeeded even if this call fails.
        self.api.clock.sleep(CALLS.interval).await;
        let fetched = self.read::<Instance>(&["instances", &id]).await;
        Ok(match fetched {
            Ok(instance) => Machine {
                idempotency_key: order.instance_id.clone(),
                ..instance.into_machine(spec.name.clone())
            },
            Err(_) => Self::machine_from_request(order, terms.spec),
        })
    }

    /// Lambda has no dry run, so this checks the request's form and its SSH key.
    async fn check_order(&self, order: &Order) -> Option<Result<OrderCheck, ProviderError>> {
        let spec = match order.spec().and_then(|spec| check(&spec).map(|()| spec)) {
            Ok(spec) => spec,
            Err(error) => return Some(Err(error)),
        };
        let name = spec.key_name()?;
        self.api.clock.sleep(CALLS.interval).await;
        let keys: Result<Vec<serde_json::Value>, _> = self.read(&["ssh-keys"]).await;
        Some(match keys {
            Ok(keys) if keys.iter().any(|key| key["name"] == **name) => {
                let shown = format!("the account has SSH key {name}; Lambda has no dry run");
                Ok(OrderCheck { shown, warnings: Vec::new() })
            }
            Ok(_) => Err(ProviderError::Invalid(format!(
                "the account has no SSH key {name}; add it at Lambda, or correct `ssh_keys`"
            ))),
            Err(error) => Ok(OrderCheck {
                shown: String::new(),
                warnings: vec![format!("cannot list the account's SSH keys: {error}")],
            }),
        })
    }

    fn remembers_orders(&self) -> bool {
        false
    }

    fn call_rate(&self) -> Option<CallRate> {
        Some(CALLS)
    }

    fn order_rate(&self) -> Option<CallRate> {
        Some(LAUNCHES)
    }

    async fn get(&self, provider_ref: &str) -> Result<Option<Machine>, ProviderError> {
        let Some(id) = self.id_of(provider_ref).await? else { return Ok(None) };
        let request = self.request(Method::GET, &["instances", &id]);
        let reply = self.api.send(request, Kind::Read).await?;
        if is_missing(&reply) {
            return Ok(None);
        }
        let instance: Instance = data(&reply, Kind::Read)?;
        Ok(Some(instance.into_machine(provider_ref.to_owned())))
    }

    async fn list(&self, label: (&str, &str)) -> Result<Vec<Machine>, ProviderError> {
        Ok(with_label(self.machines().await?, label))
    }

    async fn terminate(
        &self,
        provider_ref: &str,
        session: u64,
    ) -> Result<Termination, ProviderError> {
        let Some(id) = self.id_of(provider_ref).await? else {
            return Ok(Termination::NeverExisted);
        };
        Ok(match self.operate("terminate", &id, session).await? {
            Some(_) => Termination::Accepted,
            None => Termination::NeverExisted,
        })
    }

    async fn restart(&self, provider_ref: &str, session: u64) -> Result<Restart, ProviderError> {
        let machine = self.get(provider_ref).await?;
        let id = self.id_of(provider_ref).await?;
        let Some(id) = id.filter(|_| machine.is_some_and(|machine| machine.state.is_live())) else {
            return Ok(Restart::NeverExisted);
        };
        self.api.clock.sleep(CALLS.interval).await;
        Ok(match self.operate("restart", &id, session).await? {
            Some(_) => Restart::Begun,
            None => Restart::NeverExisted,
        })
    }

    async fn instance_types(&self) -> Result<Vec<InstanceType>, ProviderError> {
        let offers: BTreeMap<String, Offer> = self.read(&["instance-types"]).await?;
        Ok(offers.into_values().map(InstanceType::from).collect())
    }
}

#[cfg(test)]
#[path = "provider_test.rs"]
mod tests;
