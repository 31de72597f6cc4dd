//! The keys of a pool that set up its new machines over SSH.

use navarch_proto::fleet::Bootstrap;

use crate::{
    key::{
        block::keys,
        declaration::Key,
        types::{MINUTE_MS, SECOND_MS, duration, text, texts},
    },
    pool::setup_commands,
    syntax::section::Section,
};

/// Maximum size of one setup command, in bytes.
const MAX_COMMAND: usize = 65_536;

keys! {
    /// The keys of a pool that are stored only if it has setup commands.
    pub(crate) static BOOTSTRAP: Bootstrap = "pool" {
        /// Run over SSH on each new machine, in order. Default: none.
        setup_commands: commands() => setup_commands;
        /// The user for `setup_commands`. Default: `defaults.ssh_user`.
        ssh_user: text() => ssh_user;
        /// A file on every replica. Required with `setup_commands`. Default:
        /// `defaults.ssh_private_key_path`.
        ssh_private_key_path: text() => ssh_private_key_path;
        /// The wait for the machine's address.
        ip_wait_timeout: duration().default(15 * MINUTE_MS) => ip_wait_timeout_ms;
        /// The wait for an SSH login.
        ssh_timeout: duration().default(10 * MINUTE_MS) => ssh_timeout_ms;
        /// The timeout of each connection attempt.
        ssh_connect_timeout: duration().default(30 * SECOND_MS) => ssh_connect_timeout_ms;
        /// The timeout of each setup command.
        command_timeout: duration().default(5 * MINUTE_MS) => command_timeout_ms;
    }
}

fn commands() -> Key<Vec<String>> {
    let list = texts().parsed(|pool, key| Some(pool.long_texts(key, MAX_COMMAND)));
    list.key().diff(|all, path, leaves| {
        leaves.put_shown_as(path, &all.join("\n"), &format!("{} commands", all.len()));
    })
}

/// Validates the settings, or drops them if the pool has no setup commands.
pub(crate) fn check(section: &Section<'_>, bootstrap: &mut Option<Bootstrap>) {
    bootstrap.take_if(|bootstrap| bootstrap.setup_commands.is_empty());
    let Some(bootstrap) = bootstrap else { return };
    setup_commands::check(section, "setup_commands");
    if bootstrap.ssh_private_key_path.is_empty() {
        let message = "setup commands need `ssh_private_key_path` in this pool or in `defaults`";
        section.problem("setup_commands", message);
    }
}
