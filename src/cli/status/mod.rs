//! `navarch status`, `navarch top` and `navarch explain`, which span all domains.

pub(crate) mod explain;
pub(crate) mod overview;
pub(crate) mod problems;
mod quit_key;
pub(crate) mod top;

use std::{pin::pin, time::Duration};

use clap::Args;
use futures::future::maybe_done;
use navarch_api::redundancy::{Outlook, Redundancy};
use navarch_client::{CallOptions, Client, rpc::GetFleetStatus};
use navarch_host::Clock;
use navarch_proto::api;
use serde_json::{Value, json};

use self::overview::Overview;
use super::{
    failure::Failure,
    group::replica,
    invocation::Invocation,
    output::{CLEAR, Format, message, message_value},
    signals,
};

/// Refresh interval of `--watch`.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// Interval between status requests while a leader election is in progress.
const ELECTION_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Default timeout for `status`. It is short because the command is often run during an outage.
const DEFAULT_STATUS_TIMEOUT: Duration = Duration::from_secs(5);

/// `navarch status`
#[derive(Clone, Debug, Args)]
pub(crate) struct StatusArguments {
    /// Refresh the status every second
    #[arg(long, short)]
    watch: bool,
}

impl StatusArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let client = invocation.client()?;
        let mut options = invocation.call_options();
        options.prefer_leader = true;
        if !invocation.settings.timeout_given {
            options.timeout = DEFAULT_STATUS_TIMEOUT;
        }
        if self.watch {
            return watch(&client, &options, invocation).await;
        }
        let mut answer = fetch_once(&client, &options, invocation).await;
        // A silent name server alone uses up the default timeout. Source: `timeout` in resolv.conf(5).
        if !invocation.settings.timeout_given
            && matches!(&answer, Err((failure, None)) if failure.is_transient())
        {
            answer = fetch_once(&client, &options, invocation).await;
        }
        match answer {
            Ok(overview) => {
                print(&overview, invocation)?;
                overview.require_majority()
            }
            Err((failure, last_known)) => {
                if let Some(overview) = last_known {
                    message("no leader is responding; showing a replica's last known status:");
                    print(&overview, invocation)?;
                }
                Err(failure)
            }
        }
    }
}

/// Fetches the status within the timeout. If no leader responds, the error comes with a replica's
/// last known status.
async fn fetch_once(
    client: &Client,
    options: &CallOptions,
    invocation: &Invocation,
) -> Result<Overview, (Failure, Option<Box<Overview>>)> {
    let mut stale = pin!(maybe_done(fetch_stale(client, options, invocation.clock.clone())));
    let mut fresh = pin!(fetch_with_leader(client, options, invocation));
    let fresh = tokio::select! {
        fresh = &mut fresh => fresh,
        () = &mut stale => fresh.await,
    };
    match fresh {
        Err(failure) if failure.is_transient() => {
            stale.as_mut().await;
            Err((failure, stale.take_output().and_then(Result::ok).map(Box::new)))
        }
        fresh => fresh.map_err(|failure| (failure, None)),
    }
}

/// Fetches the fleet status and the replica list.
pub(crate) async fn fetch_overview(
    client: &Client,
    options: &CallOptions,
) -> Result<Overview, Failure> {
    let failed = |error| Failure::from_call("read the status", &error);
    let (fleet, replicas) = tokio::join!(
        client.call::<GetFleetStatus>(api::GetFleetStatusRequest::default(), options),
        replica::fetch(client, options),
    );
    Ok(Overview { fleet: fleet.map_err(failed)?.message, group: replicas.map_err(failed)? })
}

/// Fetches the status, and repeats that until the timeout while the group has no working leader. An
/// election is then not reported as an outage.
async fn fetch_with_leader(
    client: &Client,
    options: &CallOptions,
    invocation: &Invocation,
) -> Result<Overview, Failure> {
    let (clock, started) = (&invocation.clock, invocation.clock.now());
    let mut overview = fetch_overview(client, options).await?;
    let must_wait = |overview: &Overview| {
        !overview.is_from_leader() && clock.now().since(started) < options.timeout
    };
    while !options.stale && must_wait(&overview) {
        clock.sleep(ELECTION_POLL_INTERVAL).await;
        overview = fetch_overview(client, options).await?;
    }
    Ok(overview)
}

/// Fetches any replica's status in the second half of the timeout, in case no leader responds.
async fn fetch_stale(
    client: &Client,
    options: &CallOptions,
    clock: Clock,
) -> Result<Overview, Failure> {
    let timeout = options.timeout / 2;
    clock.sleep(timeout).await;
    let stale = CallOptions { stale: true, prefer_leader: false, timeout, ..options.clone() };
    fetch_overview(client, &stale).await
}

async fn watch(
    client: &Client,
    options: &CallOptions,
    invocation: &mut Invocation,
) -> Result<(), Failure> {
    let stop = signals::stop_on_signal(&invocation.spawner)?;
    while !stop.is_cancelled() {
        let fetched = tokio::select! {
            fetched = fetch_overview(client, options) => fetched,
            () = stop.cancelled() => break,
        };
        match fetched {
            Ok(overview) => print_again(&overview, invocation)?,
            Err(failure) if failure.is_transient() => {
                message(&failure.to_string());
            }
            Err(failure) => return Err(failure),
        }
        tokio::select! {
            () = invocation.clock.sleep(REFRESH_INTERVAL) => {}
            () = stop.cancelled() => {}
        }
    }
    Ok(())
}

fn print(overview: &Overview, invocation: &mut Invocation) -> Result<(), Failure> {
    let now_ms = invocation.clock.wall_ms();
    let printer = &mut invocation.printer;
    match printer.format() {
        Format::Table | Format::Wide => {
            let wide = printer.format() == Format::Wide;
            let text = overview.render(now_ms, wide, printer.screen());
            printer.line(&text)
        }
        Format::Name => printer.line(overview.leader_name().unwrap_or("-")),
        Format::Json | Format::Yaml => printer.value(&value(overview)?),
    }
}

fn print_again(overview: &Overview, invocation: &mut Invocation) -> Result<(), Failure> {
    match invocation.printer.format() {
        Format::Table | Format::Wide => {
            invocation.printer.resize();
            let on_terminal = invocation.printer.screen().width.is_some();
            invocation.printer.text(if on_terminal { CLEAR } else { "" })?;
            print(overview, invocation)
        }
        Format::Name => print(overview, invocation),
        Format::Json | Format::Yaml => {
            let value = value(overview)?;
            invocation.printer.item(&value)
        }
    }
}

/// Returns the fleet status as JSON, with the group's fields merged in.
fn value(overview: &Overview) -> Result<Value, Failure> {
    let mut value = message_value("navarch.GetFleetStatusResponse", &overview.fleet)?;
    let group = message_value("navarch.ListReplicasResponse", &overview.group)?;
    let redundancy = Redundancy::of(&overview.group);
    let tolerance = match redundancy.outlook() {
        Outlook::Tolerates(count) => Some(count),
        Outlook::NoMajority | Outlook::NoHealthyMajority | Outlook::NoLeader | Outlook::Unknown => {
            None
        }
    };
    if let (Value::Object(object), Value::Object(mut group)) = (&mut value, group) {
        for key in [
            "replicas",
            "leader_id",
            "answered_by",
            "timing_warning",
            "clock_warnings",
            "state_mismatch",
        ] {
            object.insert(key.to_owned(), group.remove(key).unwrap_or_default());
        }
        object.insert("leader".to_owned(), json!(overview.leader_name()));
        object.insert("voters".to_owned(), json!(redundancy.voters()));
        // Existing clients expect the count of reachable voters to be a number, never null. A
        // follower cannot know which voters are reachable, so it counts only the leader.
        let reachable_voters =
            redundancy.reachable().unwrap_or(usize::from(overview.group.leader_id != 0));
        object.insert("voters_heard".to_owned(), json!(reachable_voters));
        object.insert("quorum".to_owned(), json!(redundancy.needed()));
        object.insert("failure_tolerance".to_owned(), json!(tolerance));
    }
    Ok(value)
}
