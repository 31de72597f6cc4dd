use std::fmt;

/// One end of a network link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LinkEndpoint {
    /// The replica with this index.
    Replica(usize),
    /// The clients in the harness process.
    Clients,
    /// The simulated agents, which run in the fake cloud's process.
    Nodes,
    /// The fake cloud's API server.
    Cloud,
    /// A process that is not registered with the proxies.
    Unregistered,
}

impl fmt::Display for LinkEndpoint {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Replica(index) => write!(formatter, "r{}", index + 1),
            Self::Clients => formatter.write_str("clients"),
            Self::Nodes => formatter.write_str("nodes"),
            Self::Cloud => formatter.write_str("cloud"),
            Self::Unregistered => formatter.write_str("stranger"),
        }
    }
}
