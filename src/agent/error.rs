use std::{io, path::PathBuf};

use navarch_client::CallError;
use thiserror::Error;

/// An error that stops the agent.
#[derive(Debug, Error)]
pub enum AgentError {
    /// The configuration has no node id.
    #[error("the node id is empty; set --node-id to the provider's id for this machine")]
    NoNodeId,
    /// The control plane permanently rejected the node's registration.
    #[error(
        "node {node_id} cannot register: {source}; check the node id and NAVARCH_AUTH_TOKEN or NAVARCH_AGENT_TOKEN"
    )]
    Refused {
        /// The ID of the rejected node.
        node_id: String,
        /// The error that the control plane returned.
        source: CallError,
    },
    /// The node secret cannot be sent to the replicas.
    #[error(transparent)]
    Client(navarch_client::ClientError),
    /// The state directory cannot be read or written.
    #[error(
        "cannot store command history and health events in {path}: {source}; set --state-dir to \
         a writable directory"
    )]
    StateDir {
        /// The file or directory that could not be accessed.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// Another agent process has locked the state directory.
    #[error(
        "another agent uses {path}; stop it first, or set --state-dir to a different directory"
    )]
    StateDirTaken {
        /// The locked state directory.
        path: PathBuf,
    },
    /// The command history file is corrupt. This error is never returned, because the agent
    /// recovers from a corrupt history.
    #[error(
        "command history {path} is corrupt: {problem}; move the file away to continue (commands \
         still queued for this node may then run twice)"
    )]
    State {
        /// Path of the command history file.
        path: PathBuf,
        /// The parse error.
        problem: String,
    },
    /// The thread that persists health events has exited. The agent stops, because it would lose
    /// all further events. Events that are only in memory are lost, but a restarted agent resumes
    /// from the last persisted kernel log position and GPU counters.
    #[error(
        "the thread that writes health events to --state-dir has exited, so events cannot be \
         stored; restart the agent"
    )]
    EventsNotKept,
    /// A thread or task, such as that for the kernel log, could not be started or has panicked.
    #[error("a background task failed: {0}")]
    Thread(io::Error),
}
