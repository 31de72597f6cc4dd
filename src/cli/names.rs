//! Warnings about misspelled names, which would otherwise look like an empty result.

use std::time::Duration;

use clap::ArgMatches;
use navarch_client::{
    CallOptions,
    rpc::{ListNodes, ListPools},
};
use navarch_fleet::EventKind;
use navarch_proto::api::ListNodesRequest;
use navarch_util::one_line;

use super::{invocation::Invocation, output::message};

/// Timeout for looking up pool names. It is short, so that the lookup does not delay a command for
/// long while the replicas are down.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Returns a clause that proposes the nearest known name, or nothing if none is similar.
pub(crate) fn suggestion<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    let nearest = navarch_config::nearest(name, &Vec::from_iter(known));
    nearest.map(|name| one_line(&format!("; did you mean `{name}`?"))).unwrap_or_default()
}

/// Warns about each value of a command's `--pool` that the group does not know.
pub(crate) async fn check_pools(flags: &ArgMatches, invocation: &Invocation) {
    let values = |id| flags.try_get_many::<String>(id).ok().flatten();
    let Some(named) = values("pool").or_else(|| values("pools")) else { return };
    // Errors are ignored here, because the command itself reports an unreachable group.
    let Ok(client) = invocation.client() else { return };
    let options = CallOptions::within(TIMEOUT.min(invocation.settings.timeout));
    let Ok(answer) = client.call::<ListPools>(Default::default(), &options).await else { return };
    let known = || answer.message.pools.iter().map(|pool| pool.name.as_str());
    for name in named.filter(|name| !name.is_empty() && !known().any(|known| known == *name)) {
        // Also look for nodes in the pool, because standalone nodes may report a pool that is not
        // configured.
        let request = ListNodesRequest { pool: name.clone(), page_size: 1, ..Default::default() };
        if !client
            .call::<ListNodes>(request, &options)
            .await
            .is_ok_and(|page| page.message.nodes.is_empty())
        {
            continue;
        }
        let hint = suggestion(name, known());
        message(&format!("warning: `navarch pool list` shows no pool `{name}`{hint}"));
    }
}

/// Warns about an unknown event kind. It is not an error, because the replicas may run a newer
/// release than the CLI.
pub(crate) fn check_event_kind(kind: &str) {
    let known = || EventKind::ALL.iter().map(|kind| kind.as_str());
    if !kind.is_empty() && !known().any(|known| known == kind) {
        message(&format!("warning: unknown event kind `{kind}`{}", suggestion(kind, known())));
    }
}
