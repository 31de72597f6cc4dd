//! Where nodes are in the network, and the failure domains that follow from it.

use std::fmt;

use crate::limits::{MAX_DOMAIN_NAME_BYTES, MAX_PATH_DEPTH};

/// The label under which an agent states its switch path.
pub const TOPOLOGY_LABEL: &str = "navarch.topology";
/// The label under which an agent states its NVLink domain.
pub const NVLINK_LABEL: &str = "navarch.nvlink-domain";
/// The label under which an agent lists the GUIDs of its InfiniBand adapters, separated by commas.
pub const GUIDS_LABEL: &str = "navarch.ib-guids";

/// The prefix that distinguishes an NVLink domain from a switch path.
const NVLINK_PREFIX: &str = "nvlink:";

named_enum! {
    /// The source of a node's network location, in order of precedence.
    LocationSource {
        /// The agent's command-line flags.
        Agent = "agent",
        /// The provider's API or configuration.
        Provider = "provider",
        /// Labels that other tools set on Kubernetes nodes.
        Kubernetes = "kubernetes",
        /// A topology that an operator loaded with `navarch topology import`.
        Import = "import",
    }
}

/// A set of nodes that tend to fail together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Domain<'a> {
    /// The nodes under the last switch of this path.
    Switch(&'a str),
    /// The nodes whose GPUs are connected by NVLink.
    Nvlink(&'a str),
}

impl<'a> Domain<'a> {
    /// Returns the domain that is displayed as `name`.
    pub fn named(name: &'a str) -> Self {
        name.strip_prefix(NVLINK_PREFIX).map_or(Self::Switch(name), Self::Nvlink)
    }
}

impl fmt::Display for Domain<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Switch(path) => formatter.write_str(path),
            Self::Nvlink(name) => write!(formatter, "{NVLINK_PREFIX}{name}"),
        }
    }
}

/// Checks the name of a switch or an NVLink domain.
///
/// # Errors
///
/// Returns the problem and its remedy.
pub fn check_domain_name(name: &str) -> Result<(), String> {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
    match (1..=MAX_DOMAIN_NAME_BYTES).contains(&name.len()) && name.chars().all(is_plain) {
        true => Ok(()),
        false => Err(format!(
            "{name:?} is not a valid name of a switch or an NVLink domain; use 1 to \
             {MAX_DOMAIN_NAME_BYTES} letters, digits, `.`, `_` and `-`"
        )),
    }
}

/// Checks a switch path, such as `spine-1/leaf-4`.
///
/// # Errors
///
/// Returns the problem and its remedy.
pub fn check_path(path: &str) -> Result<(), String> {
    if path.split('/').count() > MAX_PATH_DEPTH {
        return Err(format!(
            "the path {path:?} has too many switches; the limit is {MAX_PATH_DEPTH}"
        ));
    }
    path.split('/').try_for_each(check_domain_name).map_err(|error| {
        format!(
            "invalid path {path:?}: {error}, and separate switches with `/`, as in spine-1/leaf-4"
        )
    })
}
