/// What a client says about itself, so that an overloaded replica can choose whom to serve. The
/// claim is not authenticated, and grants no access.
///
/// The name is offered as an extra ALPN protocol, which a replica can read before it pays for the
/// TLS handshake. Other servers ignore protocols that they do not know (RFC 7301, section 3.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientKind {
    /// The command line, or another program that uses the client library.
    Operator,
    /// An agent that wants to register.
    NewAgent,
    /// Any other client, such as a registered agent, a browser or a probe.
    Other,
}

impl ClientKind {
    /// The request header with which a [`ClientKind::NewAgent`] identifies itself without TLS too.
    pub const NEW_AGENT_HEADER: &str = "navarch-new-agent";

    /// Returns the ALPN protocol that identifies this kind.
    pub fn protocol(self) -> Option<&'static [u8]> {
        match self {
            Self::Operator => Some(b"navarch-operator"),
            Self::NewAgent => Some(b"navarch-new-agent"),
            Self::Other => None,
        }
    }

    /// Returns the kind of a client that offers `protocols`.
    pub fn offering<'a>(mut protocols: impl Iterator<Item = &'a [u8]>) -> Self {
        let named = |protocol| {
            [Self::Operator, Self::NewAgent]
                .into_iter()
                .find(|kind| kind.protocol() == Some(protocol))
        };
        protocols.find_map(named).unwrap_or(Self::Other)
    }
}
