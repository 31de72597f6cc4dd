use std::sync::Arc;

use futures::{StreamExt, stream::FuturesUnordered};
use navarch_client::{Balance, Client, ClientError, ClientOptions};
use navarch_host::{Clock, Spawner};
use navarch_provider::{
    Machine,
    fake::{AgentHandle, AgentLauncher},
};
use tokio::sync::{Semaphore, mpsc};
use tokio_util::sync::CancellationToken;

use super::{
    credentials::Credentials, lifecycle::live, options::AgentOptions, receipts::Receipts,
    shared::Shared,
};

/// Maximum number of concurrent calls across all agents, excluding command polls.
const CALL_LIMIT: usize = 256;

/// Maximum number of concurrent command polls. Other agents queue for a slot.
pub(super) const POLL_LIMIT: usize = 512;

/// Runs the agents of all simulated machines in one task.
pub struct SimulatedAgents {
    /// Queue of machines to start agents for. It is unbounded because the cloud limits the number
    /// of machines.
    boots: mpsc::UnboundedSender<(Machine, CancellationToken)>,
    credentials: Credentials,
}

impl SimulatedAgents {
    /// Starts the agents' task, which runs until `stop` is canceled.
    ///
    /// # Errors
    ///
    /// Fails if the replica addresses, the token or the CA file are invalid.
    pub fn start(
        options: AgentOptions,
        receipts: Arc<Receipts>,
        clock: Clock,
        spawner: Arc<dyn Spawner>,
        stop: CancellationToken,
    ) -> Result<Self, ClientError> {
        let client = Client::new(
            &options.replicas,
            ClientOptions {
                token: options.token.clone(),
                ca_file: options.ca_file.clone(),
                insecure: options.insecure,
                network: Arc::clone(&options.network),
                balance: Balance::EachCall,
                ..ClientOptions::new(clock.clone(), Arc::clone(&spawner))
            },
        )?;
        let credentials = Credentials::default();
        let shared = Arc::new(Shared {
            client,
            clock,
            options,
            receipts,
            calls: Arc::new(Semaphore::new(CALL_LIMIT)),
            polls: Arc::new(Semaphore::new(POLL_LIMIT)),
            credentials: credentials.clone(),
        });
        let (boots, booted) = mpsc::unbounded_channel();
        spawner.spawn("simulated-agents", run(shared, booted, stop));
        Ok(Self { boots, credentials })
    }

    /// Returns the store for the machines' join tokens.
    pub(crate) fn credentials(&self) -> Credentials {
        self.credentials.clone()
    }
}

impl AgentLauncher for SimulatedAgents {
    fn boot(&self, machine: &Machine) -> AgentHandle {
        let stop = CancellationToken::new();
        // The send fails only after the agents' task has stopped, when no agent should start.
        let _ = self.boots.send((machine.clone(), stop.clone()));
        AgentHandle::new(stop)
    }
}

async fn run(
    shared: Arc<Shared>,
    mut booted: mpsc::UnboundedReceiver<(Machine, CancellationToken)>,
    stop: CancellationToken,
) {
    let mut lives = FuturesUnordered::new();
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            boot = booted.recv() => match boot {
                Some((machine, unplugged)) => {
                    let shared = Arc::clone(&shared);
                    // The agent's future is boxed, so that each of the thousands of entries in the
                    // set of running agents is only one pointer.
                    lives.push(Box::pin(async move {
                        tokio::select! {
                            () = unplugged.cancelled() => {}
                            () = live(&shared, &machine) => {}
                        }
                    }));
                }
                None => return,
            },
            Some(()) = lives.next() => {}
        }
    }
}
