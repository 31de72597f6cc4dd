//! Runs this node's part of an active check, which is a test program such as nccl-tests that runs
//! on idle GPUs.

use std::{net::IpAddr, time::Duration};

use navarch_proto::api::NodeCommand;

use super::{Diagnostic, command_history::Outcome, repair, shared::Shared};

/// How often the agent asks the control plane whether the running active check has been canceled.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

pub(super) fn is_check(command: &NodeCommand) -> bool {
    command.parameters.get("for").is_some_and(|purpose| purpose == "check")
}

/// Validates the parameters of a command to run an active check. Returns the environment variables
/// and the time limit for the check's program.
fn settings(command: &NodeCommand) -> Option<(Vec<(&'static str, String)>, Duration)> {
    let parameter = |name: &str| command.parameters.get(name);
    let is_host = |host: &str| {
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
        host.parse::<IpAddr>().is_ok()
            || (host.starts_with(|letter: char| letter.is_ascii_alphanumeric())
                && host.chars().all(is_plain))
    };
    let peers = parameter("peers").filter(|peers| peers.split(',').all(is_host))?;
    let size = peers.split(',').count();
    let rank = parameter("rank")?.parse::<usize>().ok().filter(|rank| *rank < size)?;
    let port: u16 = parameter("port")?.parse().ok()?;
    let environment = vec![
        ("NAVARCH_RANK", rank.to_string()),
        ("NAVARCH_WORLD_SIZE", size.to_string()),
        ("NAVARCH_PEERS", peers.clone()),
        ("NAVARCH_PORT", port.to_string()),
    ];
    Some((environment, Duration::from_millis(parameter("timeout_ms")?.parse().ok()?)))
}

/// Runs the active check's program, unless the GPUs are in use. Canceling the check kills the
/// program.
pub(super) async fn run(shared: &Shared, command: &NodeCommand, program: &Diagnostic) -> Outcome {
    let Some((environment, limit)) = settings(command) else {
        return Outcome::could_not_run(format!(
            "invalid active check parameters: {:?}",
            command.parameters
        ));
    };
    match shared.probe.processes().await {
        Ok(1..) => return Outcome::could_not_run("the GPUs are in use by another process"),
        Err(error) if shared.settings().gpus > 0 || shared.probe.unread().is_some() => {
            return Outcome::could_not_run(format!(
                "cannot determine whether the GPUs are in use: {error}"
            ));
        }
        Ok(0) | Err(_) => {}
    }
    let own_limit = shared.config.diagnostic_timeout;
    let canceled = async {
        shared.clock.sleep(POLL_INTERVAL).await;
        while repair::pending(shared, command).await.is_some() {
            shared.clock.sleep(POLL_INTERVAL).await;
        }
    };
    let ran =
        program.run_check(&shared.clock, limit.min(own_limit), &command.command_id, &environment);
    tokio::select! {
        outcome = ran => outcome.unwrap_or_else(|| match limit <= own_limit {
            // A timeout is a failure, because a collective operation (as in NCCL) hangs on a dead
            // link.
            true => Outcome::failed(format!("the active check timed out after {limit:?}")),
            false => Outcome::could_not_run(format!(
                "the active check's program was killed after {own_limit:?}; raise the agent's \
                 --diagnostic-timeout to the check's timeout"
            )),
        }),
        () = canceled => Outcome::could_not_run("the check was canceled"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn active_check_parameters_must_be_valid_hosts_and_numbers() {
        let read = |peers: &str, rank: &str| {
            let parameters =
                [("peers", peers), ("rank", rank), ("port", "29500"), ("timeout_ms", "9")];
            let parameters =
                parameters.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
            settings(&NodeCommand { parameters, ..NodeCommand::default() })
        };
        let (environment, _) = read("fd00::1,gpu-7.example", "1").unwrap();
        assert_eq!(
            environment[..2],
            [("NAVARCH_RANK", "1".into()), ("NAVARCH_WORLD_SIZE", "2".into())]
        );
        for (peers, rank) in
            [("a,b", "2"), ("a,", "0"), ("a;id", "0"), ("-oProxyCommand", "0"), ("a", "x")]
        {
            assert_eq!(read(peers, rank), None, "{peers} {rank}");
        }
    }
}
