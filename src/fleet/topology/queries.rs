//! A node's location, its failure domains and its distance from other nodes.

use std::sync::Arc;

use navarch_proto::api::NodeLocation;

use super::location::{
    Domain, LocationSource, NVLINK_LABEL, TOPOLOGY_LABEL, check_domain_name, check_path,
};
use crate::node::model::Node;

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
