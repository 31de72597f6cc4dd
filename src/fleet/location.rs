//! Where nodes are in the network, and the failure domains that follow from it.

use std::{fmt, sync::Arc};

use navarch_proto::api::NodeLocation;

use crate::{
    limits::{MAX_DOMAIN_NAME_BYTES, MAX_PATH_DEPTH},
    model::Node,
};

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

impl Node {
    /// Returns the node's switch path, or an empty string if it is unknown.
    pub fn path(&self) -> &str {
        self.location.as_ref().map_or("", |location| &location.path)
    }

    /// Returns the node's NVLink domain.
    pub fn nvlink_domain(&self) -> Option<&str> {
        self.nvlink_with_source().map(|(name, _)| name)
    }

    /// Returns the NVLink domain and its source. The agent's flag takes precedence, then NVML,
    /// because the block that a cloud reports may be larger than the real domain.
    fn nvlink_with_source(&self) -> Option<(&str, &str)> {
        let stored = self.location.as_deref().filter(|one| !one.nvlink_domain.is_empty());
        let stored = stored.map(|one| (one.nvlink_domain.as_str(), one.nvlink_source.as_str()));
        let by_nvml = || self.machine_facts().find(|(key, _)| *key == "nvlink_domain");
        let by_flag = stored.filter(|(_, source)| *source == LocationSource::Agent.name());
        by_flag.or_else(|| by_nvml().map(|(_, name)| (name, "nvml"))).or(stored)
    }

    /// Returns the node's location with its sources, or `None` if nothing is known.
    pub fn location(&self) -> Option<NodeLocation> {
        let mut location = self.location.as_deref().cloned().unwrap_or_default();
        if let Some((name, source)) = self.nvlink_with_source() {
            (location.nvlink_domain, location.nvlink_source) = (name.to_owned(), source.to_owned());
        }
        (location != NodeLocation::default()).then_some(location)
    }

    /// Returns the node's domains: its switches from the top level down, and its NVLink domain.
    pub fn domains(&self) -> impl Iterator<Item = Domain<'_>> {
        let path = self.path();
        let ends = path.match_indices('/').map(|(at, _)| at).chain([path.len()]);
        let switches = ends.filter(|end| *end > 0).map(|end| Domain::Switch(&path[..end]));
        switches.chain(self.nvlink_domain().map(Domain::Nvlink))
    }

    /// Returns the node's NVLink domain, or else its nearest switch.
    pub fn nearest_domain(&self) -> Option<Domain<'_>> {
        self.domains().last()
    }

    /// Returns the network distance between two nodes: 0 within an NVLink domain, 1 under one leaf
    /// switch or if no path is known, and one more for each further switch level.
    pub fn distance(&self, other: &Self) -> u32 {
        if self.nvlink_domain().is_some_and(|own| other.nvlink_domain() == Some(own)) {
            return 0;
        }
        let (own, theirs) = (self.path().split('/'), other.path().split('/'));
        let shared = own.clone().zip(theirs.clone()).take_while(|(one, two)| one == two).count();
        u32::try_from(own.count().max(theirs.count()) - shared + 1).unwrap_or(u32::MAX)
    }

    /// Returns the node's stored location after a report of `source`, or `None` if the report
    /// changes nothing. Empty and invalid values, and those of a less preferred source, are ignored.
    pub fn relocated(
        &self,
        source: LocationSource,
        path: &str,
        nvlink_domain: &str,
    ) -> Option<NodeLocation> {
        let before = self.location.as_deref().cloned().unwrap_or_default();
        let mut after = before.clone();
        let NodeLocation { path: own_path, path_source, nvlink_domain: own_name, nvlink_source } =
            &mut after;
        for (value, is_valid, known, known_source) in [
            (path, check_path(path).is_ok(), own_path, path_source),
            (nvlink_domain, check_domain_name(nvlink_domain).is_ok(), own_name, nvlink_source),
        ] {
            let earlier = LocationSource::named(known_source);
            if is_valid && earlier.is_none_or(|earlier| source <= earlier) {
                (*known, *known_source) = (value.to_owned(), source.to_string());
            } else if source == LocationSource::Agent && earlier == Some(source) {
                // An agent that restarted without its location flag clears the value it had set.
                (*known, *known_source) = Default::default();
            }
        }
        (after != before).then_some(after)
    }

    /// Returns the node's location according to its registration labels, or `None` if unchanged.
    pub(crate) fn location_by_agent(&self) -> Option<NodeLocation> {
        let labels = self.metadata().labels;
        let label = |key| labels.get(key).map_or("", String::as_str);
        self.relocated(LocationSource::Agent, label(TOPOLOGY_LABEL), label(NVLINK_LABEL))
    }

    pub(crate) fn set_location(&mut self, location: NodeLocation) {
        self.location = (location != NodeLocation::default()).then(|| Arc::new(location));
    }
}
