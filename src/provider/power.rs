//! Power-cycles the machines of external pools, which have no provider.

use std::time::Duration;

use async_trait::async_trait;
use navarch_config::SecretRules;
use navarch_fleet::{NO_POWER_SWITCH, RestartMethod};
use navarch_host::{Clock, run_site_command};
use navarch_proto::fleet::{Bmc, ExternalPool, ProviderSpec};

use crate::{
    ProviderError,
    cloud::Caller,
    environment::Environment,
    redfish::ManagementController,
    registry::{BuildContext, user_agent},
};

/// How long `server.restart_command` may run. It need not wait for the boot.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);

/// A request to power-cycle one machine.
#[derive(Clone, Copy, Debug)]
pub struct PowerCycle<'a> {
    /// The machine's pool, which says how.
    pub pool: &'a ExternalPool,
    /// The ID of the machine's node.
    pub node_id: &'a str,
    /// Whether a machine that is off may be switched on. Someone may be working on it.
    pub may_switch_on: bool,
    /// The leader's session.
    pub session: u64,
}

/// Controls the power of machines that Navarch has not launched.
#[async_trait]
pub trait PowerSwitch: Send + Sync {
    /// Begins a power cycle.
    ///
    /// # Errors
    ///
    /// [`ProviderError::Invalid`] means that the machine is left alone, and no retry follows.
    async fn cycle(&self, request: PowerCycle<'_>) -> Result<(), ProviderError>;
}

/// The management controllers and the command of a site.
pub struct SitePower {
    command: Vec<String>,
    rules: SecretRules,
    environment: Environment,
    user_agent: String,
    clock: Clock,
}

impl SitePower {
    /// Creates the switch of one replica. `command` is its `server.restart_command`.
    pub fn new(context: &BuildContext, command: Vec<String>, rules: SecretRules) -> Self {
        let (environment, clock) = (context.environment.clone(), context.clock.clone());
        Self { command, rules, environment, user_agent: user_agent(&context.replica), clock }
    }

    async fn by_redfish(&self, bmc: &Bmc, request: PowerCycle<'_>) -> Result<(), ProviderError> {
        self.rules.check(&bmc.password_env, &bmc.url).map_err(ProviderError::Unauthorized)?;
        let caller = Caller { user_agent: &self.user_agent, clock: &self.clock };
        let controller =
            ManagementController::new(&ProviderSpec::default(), bmc, &self.environment, caller);
        let controller = controller.map_err(ProviderError::Unauthorized)?;
        match controller.is_off().await? {
            false => controller.restart(request.session).await,
            true if request.may_switch_on => controller.switch_on(request.session).await,
            true => Err(ProviderError::Invalid(
                "the machine is switched off, perhaps for work on it; `navarch node repair --action \
                 restart` switches it on"
                    .to_owned(),
            )),
        }
    }

    async fn by_command(&self, node_id: &str) -> Result<(), ProviderError> {
        let Some(program) = self.command.first() else {
            let text = "the leader has no `server.restart_command`; set it on every replica";
            return Err(ProviderError::Unauthorized(text.to_owned()));
        };
        // An agent chooses its node's ID.
        let is_plain = |one: char| one.is_ascii_alphanumeric() || "-_.".contains(one);
        if !node_id.starts_with(|one: char| one.is_ascii_alphanumeric())
            || !node_id.chars().all(is_plain)
        {
            return Err(ProviderError::Invalid(format!(
                "the node's ID is not a host name, so {program} could take it for an option or a list"
            )));
        }
        let result =
            run_site_command(&self.clock, &self.command, node_id.as_ref(), COMMAND_TIMEOUT);
        result.await.map_err(|what| ProviderError::Ambiguous(format!("{program} {what}")))
    }
}

#[async_trait]
impl PowerSwitch for SitePower {
    async fn cycle(&self, request: PowerCycle<'_>) -> Result<(), ProviderError> {
        let bmc = request.pool.bmcs.iter().find(|one| one.node_id == request.node_id);
        match (RestartMethod::of(request.pool), bmc) {
            (RestartMethod::Command, _) => self.by_command(request.node_id).await,
            (RestartMethod::Redfish, Some(bmc)) => self.by_redfish(bmc, request).await,
            _ => Err(ProviderError::Invalid(NO_POWER_SWITCH.to_owned())),
        }
    }
}
