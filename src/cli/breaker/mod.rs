//! `navarch breaker`: lists, overrides and resets circuit breakers.

mod rows;

use std::time::Duration;

use clap::{Args, Subcommand};
use navarch_client::rpc::{ListBreakers, OverrideBreaker, ResetBreaker};
use navarch_fleet::{BreakerKey, BreakerScope};
use navarch_proto::api;
use navarch_util::one_line;

use super::{
    duration,
    failure::Failure,
    invocation::Invocation,
    output::{Record as _, message, message_value},
};

/// `navarch breaker ...`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum BreakerCommand {
    /// List the circuit breakers of the fleet, pools and zones, and of domains that have opened or
    /// been overridden; an open breaker pauses node loss detection and replacement
    List,
    /// Temporarily force a breaker closed, or open with --open
    Override(OverrideArguments),
    /// Cancel an override and return the breaker to automatic operation
    Reset {
        #[command(flatten)]
        target: BreakerTarget,
        /// Reason to record in the event log
        #[arg(long)]
        reason: String,
    },
}

/// Identifies a breaker by scope and name.
#[derive(Clone, Debug, Args)]
pub(crate) struct BreakerTarget {
    /// Scope of the breaker
    #[arg(value_parser = ["fleet", "pool", "zone", "domain"])]
    scope: String,
    /// Pool name, zone as PROVIDER/REGION/ZONE, or domain as a switch path or nvlink:NAME; omit for
    /// the fleet
    #[arg(
        required_if_eq_any = [("scope", "zone"), ("scope", "domain")],
        default_value_if("scope", "fleet", "")
    )]
    name: Option<String>,
}

/// `navarch breaker override SCOPE NAME --for 1h --reason TEXT`
#[derive(Clone, Debug, Args)]
pub(crate) struct OverrideArguments {
    #[command(flatten)]
    target: BreakerTarget,
    /// Duration of the override, at most one week
    #[arg(long = "for", value_parser = duration::parse_positive, value_name = "DURATION")]
    duration: Duration,
    /// Force the breaker open, which pauses node loss detection and replacement
    #[arg(long)]
    open: bool,
    /// Also force closed the other breakers that failures have opened for the same nodes, such as
    /// those of a rack's pool and zone
    #[arg(long, conflicts_with = "open")]
    overlapping: bool,
    /// Reason to record in the event log
    #[arg(long)]
    reason: String,
}

impl BreakerTarget {
    /// Describes the target for messages, such as `pool training` or `the fleet`.
    fn describe(&self) -> String {
        match BreakerScope::named(&self.scope) {
            Some(scope) => format!("{:#}", BreakerKey { scope, name: self.name().into() }),
            None => format!("{} {}", self.scope, self.name()),
        }
    }

    fn name(&self) -> String {
        self.name.clone().unwrap_or_default()
    }
}

impl BreakerCommand {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        match self {
            Self::List => {
                let request = api::ListBreakersRequest {};
                let answer = invocation.call::<ListBreakers>("list the breakers", request).await?;
                invocation.printer.list(&answer.breakers, "no breakers")
            }
            Self::Override(arguments) => force(arguments, invocation).await,
            Self::Reset { target, reason } => {
                let what = format!("reset the circuit breaker of {}", target.describe());
                let (scope, name) = (target.scope.clone(), target.name());
                let request = api::ResetBreakerRequest { scope, name, reason };
                let answer = invocation.call::<ResetBreaker>(&what, request).await?;
                let breaker = require_breaker(answer.breaker, &what)?;
                let state = if breaker.open { "open" } else { "closed" };
                let text = format!(
                    "the override on the circuit breaker of {} is removed; the breaker is {state}",
                    target.describe()
                );
                print_result(&text, &breaker, invocation)
            }
        }
    }
}

async fn force(arguments: OverrideArguments, invocation: &mut Invocation) -> Result<(), Failure> {
    let OverrideArguments { target, duration, open, overlapping, reason } = arguments;
    let what = format!("override the circuit breaker of {}", target.describe());
    let request = api::OverrideBreakerRequest {
        scope: target.scope.clone(),
        name: target.name(),
        open,
        duration_ms: duration::millis(duration),
        reason,
    };
    let answer = invocation.call::<OverrideBreaker>(&what, request.clone()).await?;
    for other in answer.overlapping.into_iter().filter(|_| !open) {
        let other = BreakerTarget { scope: other.scope, name: Some(other.name) };
        let breaker = one_line(&format!("the circuit breaker of {}", other.describe()));
        if !overlapping {
            message(&format!("warning: {breaker} is still open; --overlapping overrides it too"));
            continue;
        }
        let request = api::OverrideBreakerRequest {
            name: other.name(),
            scope: other.scope,
            ..request.clone()
        };
        invocation.call::<OverrideBreaker>(&format!("override {breaker}"), request).await?;
        message(&format!("{breaker} is forced closed"));
    }
    let breaker = require_breaker(answer.breaker, &what)?;
    let until = breaker.override_until.map(|at| at.to_string()).unwrap_or_default();
    let effect = if open {
        "stop"
    } else {
        "resume, unless another open breaker applies; if this breaker was open, heartbeat timeouts \
         restart now"
    };
    let text = format!(
        "the circuit breaker of {} is forced {} until {until}: node loss detection and node \
         replacements {effect}",
        target.describe(),
        breaker.r#override
    );
    print_result(&text, &breaker, invocation)
}

fn print_result(
    text: &str,
    breaker: &api::BreakerInfo,
    invocation: &mut Invocation,
) -> Result<(), Failure> {
    let value = message_value(api::BreakerInfo::MESSAGE, breaker)?;
    invocation.printer.result(text, &breaker.name(), &value)
}

fn require_breaker(
    breaker: Option<api::BreakerInfo>,
    what: &str,
) -> Result<api::BreakerInfo, Failure> {
    breaker.ok_or_else(|| {
        Failure::refused(format!("cannot {what}: the response contains no circuit breaker"))
    })
}
