use std::{sync::Arc, time::Duration};

use navarch_fleet::Instance;
use navarch_host::Instant;
use navarch_proto::fleet::Bootstrap;
use navarch_provider::{Machine, MachineState, ProviderError};
use navarch_util::doubled;

use super::set_ups::still_booting;
use crate::ssh::{
    access::SshAccess,
    client::{Session, Target},
    redaction::{last_lines, program},
    script::{self, Command, CommandResult},
};

/// Interval between polls for a machine's address, and between connection attempts.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum number of attempts for a failing command. The retry delay starts at `FIRST_PAUSE` and
/// doubles.
const ATTEMPTS: u32 = 3;
const FIRST_PAUSE: Duration = Duration::from_secs(10);
/// Number of lost connections after which a command fails. The limit exists because the command may
/// reboot the machine on every run.
const LOSSES: u32 = 10;
/// Extra time that an SSH session gets, beyond its command, for connecting, locking and reporting
/// the result.
const SESSION_SLACK: Duration = Duration::from_secs(30);

/// The state machine for one machine's setup.
pub(super) struct SetUp {
    pub(super) instance: Arc<Instance>,
    bootstrap: Bootstrap,
    /// The SSH host and port, once the provider has reported them.
    address: Option<(String, u16)>,
    /// When the current wait for an address or for an SSH login started.
    silent_since: Instant,
    /// Whether the provider last reported the machine as booting. The address and SSH timeouts
    /// start after the boot.
    is_booting: bool,
    boot_limit: BootLimit,
    /// Whether an SSH login has succeeded before.
    is_known: bool,
    /// Number of commands that have succeeded.
    done: usize,
    /// Number of failures of the current command. `losses` counts its lost connections.
    failures: u32,
    losses: u32,
    pub(super) not_before: Instant,
}

/// A machine's boot timeout and the instant at which it expires.
#[derive(Clone, Copy)]
pub(super) struct BootLimit {
    pub(super) length: Duration,
    pub(super) ends: Instant,
}

/// The next setup action for a machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Query the provider for the machine's address.
    QueryAddress,
    /// Run a script on the machine.
    Run(ScriptRun),
}

/// A script to run over SSH, with its target and timeout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ScriptRun {
    pub(super) target: Target,
    pub(super) script: String,
    pub(super) limit: Duration,
}

/// The state of a machine's setup after a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// Setup is in progress. The string describes what it is waiting for, and may be empty.
    InProgress(String),
    /// A command failed and will be retried.
    Retry(String),
    /// All commands have succeeded.
    Done,
    /// Setup failed permanently, for the given reason.
    Failed(String),
}

impl SetUp {
    pub(super) fn new(
        instance: Arc<Instance>,
        bootstrap: Bootstrap,
        boot_limit: BootLimit,
        now: Instant,
    ) -> Self {
        Self {
            instance,
            bootstrap,
            address: None,
            silent_since: now,
            is_booting: false,
            boot_limit,
            is_known: false,
            done: 0,
            failures: 0,
            losses: 0,
            not_before: now,
        }
    }

    /// Returns the next step, or an error if the next command cannot be rendered.
    pub(super) fn next(&self, access: &SshAccess, now: Instant) -> Result<Step, String> {
        let Some((host, port)) = self.address.clone() else { return Ok(Step::QueryAddress) };
        let spec = &self.bootstrap;
        let left = self.ssh_timeout().saturating_sub(now.since(self.silent_since));
        let connect_timeout = Duration::from_millis(spec.ssh_connect_timeout_ms).min(left);
        let text = access.command(&self.instance, &host, &spec.setup_commands[self.done])?;
        let target = Target {
            id: self.instance.id.to_string(),
            host,
            port,
            user: spec.ssh_user.clone(),
            key: spec.ssh_private_key_path.clone(),
            connect_timeout,
            is_known: self.is_known,
        };
        let command = Command {
            order: self.instance.id.to_string(),
            marker: script::marker(&spec.setup_commands, self.done),
            number: self.done + 1,
            text,
            limit_s: self.limit_s(),
        };
        // The session timeout allows for two command timeouts, because a command started by the
        // previous leader may have to finish first.
        let limit = connect_timeout + Duration::from_secs(2 * command.limit_s) + SESSION_SLACK;
        Ok(Step::Run(ScriptRun { target, script: script::script(&command), limit }))
    }

    /// Handles the provider's response to a query for the machine's address.
    pub(super) fn on_address(
        &mut self,
        answer: Result<Option<Machine>, ProviderError>,
        now: Instant,
    ) -> Outcome {
        self.not_before = now + POLL_INTERVAL;
        if self.is_booting {
            self.silent_since = now;
        }
        if let Ok(machine) = &answer {
            self.is_booting =
                machine.as_ref().is_some_and(|one| one.state == MachineState::Provisioning);
        }
        if self.is_booting && now >= self.boot_limit.ends {
            let limit_s = self.boot_limit.length.as_secs();
            return Outcome::Failed(match answer {
                Ok(_) => still_booting(&self.instance, limit_s),
                Err(error) => format!(
                    "{} did not report the machine as running within {limit_s} s (boot_timeout): \
                     {error}",
                    self.instance.provider
                ),
            });
        }
        let why = match answer {
            Ok(Some(Machine { ip: Some(ip), ssh_port, state, .. })) if !ip.is_empty() => {
                if state.is_live() && is_address(&ip) {
                    self.address = Some((ip, ssh_port.unwrap_or(22)));
                    (self.silent_since, self.not_before) = (now, now);
                    return Outcome::InProgress(String::new());
                }
                format!("the machine at {ip:?} is {state}")
            }
            Ok(Some(machine)) => format!("the machine is {}", machine.state),
            Ok(None) => "the provider has no such machine".to_owned(),
            Err(error) => error.to_string(),
        };
        let limit = Duration::from_millis(self.bootstrap.ip_wait_timeout_ms);
        if self.is_booting || now.since(self.silent_since) < limit {
            return Outcome::InProgress(String::new());
        }
        let provider = &self.instance.provider;
        let limit_s = limit.as_secs();
        Outcome::Failed(format!(
            "{provider} reported no address for the machine within {limit_s} s \
             (ip_wait_timeout): {why}"
        ))
    }

    pub(super) fn answered(&mut self, session: Session, now: Instant) -> Outcome {
        let output = match session {
            Session::Lost { why, has_begun } => return self.lost(&why, has_begun, now),
            Session::Ended(output) => output,
        };
        (self.is_known, self.silent_since) = (true, now);
        match script::read(&output, self.limit_s()) {
            Some(CommandResult::Succeeded) => {
                (self.failures, self.losses) = (0, 0);
                (self.done, self.not_before) = (self.done + 1, now);
                match self.done < self.bootstrap.setup_commands.len() {
                    true => Outcome::InProgress(String::new()),
                    false => Outcome::Done,
                }
            }
            Some(CommandResult::TimedOut { output }) => {
                let how = format!(
                    "ran longer than {} s (command_timeout) and was killed",
                    self.limit_s()
                );
                Outcome::Failed(self.describe(&how, &output))
            }
            Some(CommandResult::Failed { status, output }) => {
                self.failed(&format!("ended with exit status {status}"), &output, now)
            }
            Some(CommandResult::NotRun(reason)) => self.failed("was not run", &reason, now),
            None => self.failed("was not run: the login shell did not run `sh`", &output, now),
        }
    }

    /// Handles a failed or lost connection, which is normal for a new machine. The next session
    /// finds out whether an interrupted command finished.
    fn lost(&mut self, why: &str, has_begun: bool, now: Instant) -> Outcome {
        self.not_before = now + POLL_INTERVAL;
        if has_begun {
            (self.is_known, self.silent_since) = (true, now);
            self.losses += 1;
            let how = format!("lost the SSH connection {} times", self.losses);
            return match self.losses < LOSSES {
                true => Outcome::Retry(self.describe("lost the SSH connection", why)),
                false => Outcome::Failed(self.describe(&how, why)),
            };
        }
        if self.is_booting && !self.is_known {
            // Clearing the address makes the next step check with the provider whether the boot has
            // finished.
            self.address = None;
            return Outcome::InProgress(format!("the machine is still booting: {why}"));
        }
        if now.since(self.silent_since) < self.ssh_timeout() {
            return Outcome::InProgress(format!(
                "cannot connect to the machine over SSH yet: {why}"
            ));
        }
        let limit_s = self.ssh_timeout().as_secs();
        Outcome::Failed(format!(
            "could not connect to the machine over SSH within {limit_s} s (ssh_timeout): {why}"
        ))
    }

    fn failed(&mut self, how: &str, output: &str, now: Instant) -> Outcome {
        self.failures += 1;
        if self.failures >= ATTEMPTS {
            return Outcome::Failed(self.describe(&format!("{how}, {ATTEMPTS} times"), output));
        }
        self.not_before = now + doubled(FIRST_PAUSE, self.failures - 1);
        Outcome::Retry(self.describe(how, output))
    }

    fn describe(&self, how: &str, output: &str) -> String {
        let commands = &self.bootstrap.setup_commands;
        let (number, count) = (self.done + 1, commands.len());
        let excerpt = last_lines(output);
        let excerpt = if excerpt.is_empty() { excerpt } else { format!(": {excerpt}") };
        format!(
            "set-up command {number} of {count} ({}) {how}{excerpt}",
            program(&commands[self.done])
        )
    }

    fn ssh_timeout(&self) -> Duration {
        Duration::from_millis(self.bootstrap.ssh_timeout_ms)
    }

    fn limit_s(&self) -> u64 {
        self.bootstrap.command_timeout_ms.div_ceil(1_000).max(1)
    }
}

/// Returns whether `text` is a plain host name or IP address that `ssh` cannot mistake for an
/// option.
fn is_address(text: &str) -> bool {
    let plain = |letter: char| letter.is_ascii_alphanumeric() || ".:-_".contains(letter);
    text.chars().all(plain) && !text.starts_with('-')
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestFleet, machine, pool};

    #[tokio::test(flavor = "current_thread")]
    async fn boot_timeout_reports_the_provider_error_if_the_last_query_failed() {
        let world = TestFleet::new(vec![pool("a", 0, 9)]);
        world.launched("i1", "a");
        let now = world.leader("bootstrapper").store().clock().now();
        let length = Duration::from_secs(100);
        let limit = BootLimit { length, ends: now + length };
        let mut set_up = SetUp::new(world.instance("i1"), Bootstrap::default(), limit, now);
        let booting = Machine { ip: None, ..machine("m-i1", MachineState::Provisioning) };
        let waiting = Outcome::InProgress(String::new());
        assert_eq!(set_up.on_address(Ok(Some(booting)), now), waiting);

        let error = || Err(ProviderError::Unreachable("connection refused".to_owned()));
        assert_eq!(set_up.on_address(error(), now + Duration::from_secs(99)), waiting);
        let reason = "cloud did not report the machine as running within 100 s (boot_timeout): \
                      cannot reach the provider: connection refused";
        assert_eq!(set_up.on_address(error(), limit.ends), Outcome::Failed(reason.to_owned()));
    }
}
