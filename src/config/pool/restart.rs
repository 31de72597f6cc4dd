//! The keys of an `external` block that say how a machine is power-cycled.

use std::collections::BTreeSet;

use navarch_fleet::RestartMethod;
use navarch_proto::fleet::{Bmc, ExternalPool};

use crate::{
    key::{
        block::keys,
        types::{choice, required_text, text, variable},
    },
    provider::static_hosts::{check_bmc, fingerprint},
    syntax::{address::check_url, section::Section},
};

keys! {
    /// How a machine is power-cycled.
    pub(super) static RESTART: ExternalPool = "external" {
        /// How a machine is power-cycled: through `bmcs`, or with `server.restart_command`.
        /// Default: `none`.
        restart: choice(["none", "redfish", "command"]) => restart;
        /// For `restart: redfish`, the management controller of each node.
        bmcs: BMC.list().diff(|bmcs: &Vec<Bmc>, path, leaves| {
            bmcs.iter().for_each(|one| BMC.diff(one, &format!("{path}.{}", one.node_id), leaves));
        }) => bmcs;
    }

    /// The management controller of a node in an external pool.
    pub(crate) static BMC: Bmc = "bmc".check(|section, bmc| check_bmc(section, &bmc.url)) {
        /// The node's ID.
        node: required_text("gpu-01") => node_id;
        /// The controller's Redfish URL.
        bmc_url: required_text("https://10.1.0.7").valid(check_url) => url;
        /// The user at that controller.
        bmc_user: text() => user;
        /// The environment variable with that user's password.
        bmc_password_env: variable() => password_env;
        /// The SHA-256 fingerprint of the controller's self-signed certificate.
        bmc_fingerprint: text().parsed(fingerprint) => fingerprint;
    }
}

/// Checks that the method has what it needs, and that no two nodes share a controller.
pub(super) fn check(block: &Section<'_>, pool: &mut ExternalPool) {
    match (RestartMethod::of(pool) == RestartMethod::Redfish, pool.bmcs.is_empty()) {
        (true, true) => block.missing("bmcs", "[{node: gpu-01, bmc_url: \"https://10.1.0.7\"}]"),
        (false, false) => block.problem("bmcs", "needs `restart: redfish`"),
        _ => {}
    }
    let (mut nodes, mut urls) = (BTreeSet::new(), BTreeSet::new());
    for Bmc { node_id, url, .. } in &pool.bmcs {
        if !nodes.insert(node_id) {
            block.problem("bmcs", format!("`{node_id}` is in the list twice; remove one entry"));
        } else if !urls.insert(url.trim_end_matches('/')) {
            let remedy = "give each node its own, or add the path of its system";
            block.problem(
                "bmcs",
                format!("`{node_id}` has the `bmc_url` of another node; {remedy}"),
            );
        }
    }
    if RestartMethod::of(pool) == RestartMethod::None {
        pool.restart.clear();
    }
}
