//! Power control through Redfish.

use navarch_outbound::{Reply, Trust};
use navarch_proto::fleet::{Bmc, ProviderSpec};
use reqwest::{Method, StatusCode, Url};
use secrecy::{ExposeSecret as _, SecretString};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::json;

use crate::{
    ProviderError,
    call_kind::{Kind, quote},
    cloud::{Caller, CloudApi},
    environment::Environment,
};

/// Path of the Redfish systems collection. Source: Redfish Specification (DSP0266), "Resource URI
/// patterns".
const SYSTEMS: &str = "/redfish/v1/Systems";
const RESET: &str = "#ComputerSystem.Reset";

/// A Redfish client for a host's management controller (BMC), which controls power even when the
/// host is unreachable.
pub(crate) struct ManagementController {
    api: CloudApi,
    user: String,
    password: SecretString,
}

#[derive(Deserialize)]
struct Link {
    #[serde(rename = "@odata.id")]
    id: String,
}

#[derive(Deserialize)]
struct Systems {
    #[serde(rename = "Members", default)]
    members: Vec<Link>,
}

impl Systems {
    /// Returns the path of the only host.
    fn host(&self) -> Result<&str, String> {
        let paths = self.members.iter().map(|one| one.id.as_str());
        let hosts: Vec<_> = paths.filter(|path| !is_gpu_board(path)).collect();
        match hosts[..] {
            [only] => Ok(only),
            [] => Err("the management controller lists no host; correct bmc_url".to_owned()),
            _ => Err(format!(
                "the management controller lists {} systems; add this host's path to bmc_url: {}",
                hosts.len(),
                quote(hosts.join(", ").as_bytes())
            )),
        }
    }
}

/// Returns whether a system is NVIDIA's GPU board, such as `HGX_Baseboard_0`. Only its path can
/// show that, because the board cannot be read while the host is off. Source:
/// dsx-ai-factory/infra-controller#5418.
fn is_gpu_board(path: &str) -> bool {
    path.contains("/HGX_Baseboard")
}

#[derive(Deserialize)]
struct System {
    /// `On`, `Off`, `PoweringOn` or `PoweringOff`. Some controllers omit this field.
    #[serde(rename = "PowerState", default)]
    power: Option<String>,
    #[serde(rename = "Actions", default)]
    actions: serde_json::Value,
}

impl ManagementController {
    /// Creates a client with the proxy and the CA of `spec`.
    pub(crate) fn new(
        spec: &ProviderSpec,
        bmc: &Bmc,
        environment: &Environment,
        caller: Caller<'_>,
    ) -> Result<Self, String> {
        let password = match bmc.password_env.as_str() {
            "" => String::new(),
            variable => environment(variable).filter(|text| !text.is_empty()).ok_or_else(|| {
                format!(
                    "the environment variable {variable} (the password for {}) is not set on \
                     this replica; set it and restart the replica",
                    bmc.url
                )
            })?,
        };
        let api = match bmc.fingerprint.as_str() {
            "" => CloudApi::new(spec, &bmc.url, caller).map_err(|error| error.to_string())?,
            pinned => CloudApi::trusting(&bmc.url, Trust::Pinned(pinned.to_owned()), caller)?,
        };
        Ok(Self { api, user: bmc.user.clone(), password: SecretString::from(password) })
    }

    /// Returns whether the host is powered off.
    pub(crate) async fn is_off(&self) -> Result<bool, ProviderError> {
        let (_, system) = self.system().await?;
        Ok(system.power.as_deref() == Some("Off"))
    }

    /// Powers the host on.
    pub(crate) async fn switch_on(&self, session: u64) -> Result<(), ProviderError> {
        self.reset(&["On", "ForceOn", "On"], session).await
    }

    /// Power-cycles the host. Only `PowerCycle` also takes the power from its GPUs (DSP0268,
    /// "ResetType"), but a controller that lists no types may lack it.
    pub(crate) async fn restart(&self, session: u64) -> Result<(), ProviderError> {
        self.reset(&["PowerCycle", "ForceRestart"], session).await
    }

    /// Requests the first of the given reset types that the host lists, or else the last. The power
    /// state changes a few seconds after the response.
    async fn reset(&self, reset_types: &[&str], session: u64) -> Result<(), ProviderError> {
        let (url, system) = self.system().await?;
        let action = &system.actions[RESET];
        let allowed = action["ResetType@Redfish.AllowableValues"].as_array();
        let is_allowed = |reset_type: &&&str| {
            allowed.is_some_and(|allowed| allowed.iter().any(|one| one == **reset_type))
        };
        let reset_type =
            reset_types.iter().find(is_allowed).or(reset_types.last()).copied().unwrap_or_default();
        let target = match action["target"].as_str() {
            Some(path) => self.at(path)?,
            None => self.at(&format!("{}/Actions/ComputerSystem.Reset", url.path()))?,
        };
        let request =
            self.api.request_to(Method::POST, target).json(&json!({ "ResetType": reset_type }));
        let reply = self.send(self.api.with_session(request, session), Kind::Change).await?;
        if reply.status.is_success() { Ok(()) } else { Err(refused(Kind::Change, &reply)) }
    }

    /// Fetches the host's Redfish system resource and its URL. If the controller manages several
    /// hosts, `bmc_url` must name one.
    async fn system(&self) -> Result<(Url, System), ProviderError> {
        let named = self.api.url(&[]);
        let url = match named.path().trim_end_matches('/') {
            "" | "/redfish" | "/redfish/v1" | SYSTEMS => {
                let systems: Systems = self.read(self.at(SYSTEMS)?).await?;
                self.at(systems.host().map_err(ProviderError::Unauthorized)?)?
            }
            path if is_gpu_board(path) => {
                return Err(ProviderError::Unauthorized(format!(
                    "{path} is the GPU board, not the host; remove that path from bmc_url"
                )));
            }
            _ => named.clone(),
        };
        let system = self.read(url.clone()).await?;
        Ok((url, system))
    }

    /// Resolves a path on the configured controller. Absolute URLs are rejected, so that a response
    /// cannot redirect the password to another server.
    fn at(&self, path: &str) -> Result<Url, ProviderError> {
        if !path.starts_with('/') {
            let message = format!(
                "the management controller returned an invalid path {:?}",
                quote(path.as_bytes())
            );
            return Err(ProviderError::Unanswered(message));
        }
        let mut url = self.api.url(&[]);
        url.set_path(path);
        Ok(url)
    }

    async fn read<T: DeserializeOwned>(&self, url: Url) -> Result<T, ProviderError> {
        let reply = self.send(self.api.request_to(Method::GET, url), Kind::Read).await?;
        match reply.status {
            StatusCode::OK => Kind::Read.decode(&reply),
            _ => Err(refused(Kind::Read, &reply)),
        }
    }

    async fn send(
        &self,
        request: reqwest::RequestBuilder,
        kind: Kind,
    ) -> Result<Reply, ProviderError> {
        let request = match self.user.as_str() {
            "" => request,
            user => request.basic_auth(user, Some(self.password.expose_secret())),
        };
        self.api.send(request, kind).await.map_err(|error| match error {
            ProviderError::Unreachable(text) if text.contains("invalid peer certificate") => {
                let remedy = "for a self-signed certificate, set the host's `bmc_fingerprint`";
                ProviderError::Unreachable(format!("{text}; {remedy}"))
            }
            ProviderError::Unreachable(text) if text.contains("has fingerprint") => {
                let remedy = "if the certificate was replaced, update the host's `bmc_fingerprint`";
                ProviderError::Unreachable(format!("{text}; {remedy}"))
            }
            other => other,
        })
    }
}

fn refused(kind: Kind, reply: &Reply) -> ProviderError {
    let message =
        format!("the management controller returned {}: {}", reply.status, quote(&reply.body));
    if reply.status.is_client_error() {
        ProviderError::Unauthorized(message)
    } else {
        kind.unsettled(message)
    }
}
