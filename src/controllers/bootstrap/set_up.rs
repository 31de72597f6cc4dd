use std::{sync::Arc, time::Duration};

use navarch_fleet::Instance;
use navarch_host::Instant;
use navarch_proto::fleet::Bootstrap;
use navarch_provider::{Machine, MachineState, ProviderError};

use super::{
    access::SshAccess,
    script::{self, Command, Ended},
    set_ups::still_booting,
    ssh::{Session, Target},
    told::{last_lines, program},
};

/// Between two looks for an address, and between two attempts to reach a machine.
const LOOK_AGAIN: Duration = Duration::from_secs(5);
/// How often a command is run that fails, and the pause before the second time; the next one is twice as long.
const ATTEMPTS: u32 = 3;
const FIRST_PAUSE: Duration = Duration::from_secs(10);
/// How often the connection of one command may be lost: it may restart the machine each time.
const LOSSES: u32 = 10;
/// What a session may take beside its command: to connect, to say what happened, and the lock.
const SESSION_SLACK: Duration = Duration::from_secs(30);

/// The set-up of one machine: what comes next, from what came before.
pub(super) struct SetUp {
    pub(super) instance: Arc<Instance>,
    bootstrap: Bootstrap,
    /// Where SSH listens, once the provider says so.
    address: Option<(String, u16)>,
    /// Since when the machine has no address, or has let nobody in.
    silent_since: Instant,
    /// Whether the provider last reported the machine as booting. The waits for an address and for SSH start after that.
    is_booting: bool,
    boot_limit: BootLimit,
    /// It has let us in before.
    is_known: bool,
    /// Commands that ended well.
    done: usize,
    /// Times that the present one failed, and that its connection was lost.
    failures: u32,
    losses: u32,
    pub(super) not_before: Instant,
}

/// How long a machine may boot in all, and when that time ends.
#[derive(Clone, Copy)]
pub(super) struct BootLimit {
    pub(super) length: Duration,
    pub(super) ends: Instant,
}

/// What is to be done next for a machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Ask the provider where it is.
    Look,
    /// Run a script on it.
    Run(Visit),
}

/// A script for a machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Visit {
    pub(super) target: Target,
    pub(super) script: String,
    pub(super) limit: Duration,
}

/// What an answer means for the whole.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// It goes on. What it waits for, in words; empty: nothing.
    GoesOn(String),
    /// A command came to nothing, and is tried again.
    Again(String),
    /// All commands have ended well.
    Done,
    /// The machine is of no use, and why.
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

    /// What comes next, or why nothing can.
    pub(super) fn next(&self, access: &SshAccess, now: Instant) -> Result<Step, String> {
        let Some((host, port)) = self.address.clone() else { return Ok(Step::Look) };
        let spec = &self.bootstrap;
        let left = self.ssh_timeout().saturating_sub(now.since(self.silent_since));
        let connect_timeout = Duration::from_millis(spec.ssh_connect_timeout_ms).min(left);
        let text = access.command((&self.instance, &host), &spec.setup_commands[self.done])?;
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
        // An earlier leader's command may have to end first.
        let limit = connect_timeout + Duration::from_secs(2 * command.limit_s) + SESSION_SLACK;
        Ok(Step::Run(Visit { target, script: script::script(&command), limit }))
    }

    /// The provider said where the machine is.
    pub(super) fn looked(
        &mut self,
        answer: Result<Option<Machine>, ProviderError>,
        now: Instant,
    ) -> Outcome {
        self.not_before = now + LOOK_AGAIN;
        if self.is_booting {
            self.silent_since = now;
        }
        if let Ok(machine) = &answer {
            self.is_booting =
                machine.as_ref().is_some_and(|one| one.state == MachineState::Provisioning);
        }
        if self.is_booting && now >= self.boot_limit.ends {
            return Outcome::Failed(still_booting(
                &self.instance,
                self.boot_limit.length.as_secs(),
            ));
        }
        let why = match answer {
            Ok(Some(Machine { ip: Some(ip), ssh_port, state, .. })) if !ip.is_empty() => {
                if state.is_live() && is_address(&ip) {
                    self.address = Some((ip, ssh_port.unwrap_or(22)));
                    (self.silent_since, self.not_before) = (now, now);
                    return Outcome::GoesOn(String::new());
                }
                format!("the machine at {ip:?} is {state}")
            }
            Ok(Some(machine)) => format!("the machine is {}", machine.state),
            Ok(None) => "the provider knows no such machine".to_owned(),
            Err(error) => error.to_string(),
        };
        let limit = Duration::from_millis(self.bootstrap.ip_wait_timeout_ms);
        if self.is_booting || now.since(self.silent_since) < limit {
            return Outcome::GoesOn(String::new());
        }
        let provider = &self.instance.provider;
        let limit_s = limit.as_secs();
        Outcome::Failed(format!(
            "{provider} told no address of the machine within {limit_s} s (ip_wait_timeout): {why}"
        ))
    }

    /// A session with the machine is over.
    pub(super) fn answered(&mut self, session: Session, now: Instant) -> Outcome {
        let output = match session {
            Session::Lost { why, has_begun } => return self.lost(&why, has_begun, now),
            Session::Ended(output) => output,
        };
        (self.is_known, self.silent_since) = (true, now);
        match script::read(&output, self.limit_s()) {
            Some(Ended::Well) => {
                (self.failures, self.losses) = (0, 0);
                (self.done, self.not_before) = (self.done + 1, now);
                match self.done < self.bootstrap.setup_commands.len() {
                    true => Outcome::GoesOn(String::new()),
                    false => Outcome::Done,
                }
            }
            Some(Ended::Late { output }) => {
                let how = format!(
                    "ran longer than {} s (command_timeout) and was killed",
                    self.limit_s()
                );
                Outcome::Failed(self.tell(&how, &output))
            }
            Some(Ended::Failed { status, output }) => {
                self.failed(&format!("ended with exit status {status}"), &output, now)
            }
            Some(Ended::NotRun(reason)) => self.failed("was not run", &reason, now),
            None => self.failed("was not run: the login shell runs no `sh`", &output, now),
        }
    }

    /// No machine is reached at once, and a connection may be lost. What a command came to meanwhile the next session tells.
    fn lost(&mut self, why: &str, has_begun: bool, now: Instant) -> Outcome {
        self.not_before = now + LOOK_AGAIN;
        if has_begun {
            (self.is_known, self.silent_since) = (true, now);
            self.losses += 1;
            let how = format!("lost its connection {} times", self.losses);
            return match self.losses < LOSSES {
                true => Outcome::Again(self.tell("lost its connection", why)),
                false => Outcome::Failed(self.tell(&how, why)),
            };
        }
        if self.is_booting && !self.is_known {
            // The next step asks the provider whether the boot is over.
            self.address = None;
            return Outcome::GoesOn(format!("it is still booting: {why}"));
        }
        if now.since(self.silent_since) < self.ssh_timeout() {
            return Outcome::GoesOn(format!("no SSH session yet: {why}"));
        }
        let limit_s = self.ssh_timeout().as_secs();
        Outcome::Failed(format!("no SSH session within {limit_s} s (ssh_timeout): {why}"))
    }

    fn failed(&mut self, how: &str, output: &str, now: Instant) -> Outcome {
        self.failures += 1;
        if self.failures >= ATTEMPTS {
            return Outcome::Failed(self.tell(&format!("{how}, {ATTEMPTS} times"), output));
        }
        self.not_before = now + FIRST_PAUSE * 2_u32.pow(self.failures - 1);
        Outcome::Again(self.tell(how, output))
    }

    fn tell(&self, how: &str, output: &str) -> String {
        let commands = &self.bootstrap.setup_commands;
        let (number, count) = (self.done + 1, commands.len());
        let said = last_lines(output);
        let said = if said.is_empty() { said } else { format!(": {said}") };
        format!(
            "set-up command {number} of {count} ({}) {how}{said}",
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

/// Whether it is a name or an address, and nothing that `ssh` would take for something else.
fn is_address(text: &str) -> bool {
    let plain = |letter: char| letter.is_ascii_alphanumeric() || ".:-_".contains(letter);
    text.chars().all(plain) && !text.starts_with('-')
}
