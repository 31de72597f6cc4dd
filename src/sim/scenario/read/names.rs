use std::{collections::BTreeSet, path::Path};

use navarch_config::{DocumentNode, DocumentValue, Report, Section, nearest};
use navarch_proto::fleet::FleetSpec;

use super::configuration;

/// The pool and provider names in all of a scenario's configurations.
pub(super) struct Names {
    pools: BTreeSet<String>,
    providers: BTreeSet<String>,
}

impl Names {
    /// Collects names from the initial configuration and from those that the timeline applies.
    /// Errors in the later configurations are reported when the timeline is parsed.
    pub(super) fn of(
        report: &Report,
        document: &DocumentNode,
        first: &FleetSpec,
        folder: &Path,
    ) -> Self {
        let mut names = Self { pools: BTreeSet::new(), providers: BTreeSet::new() };
        names.add(first);
        let quiet = report.scratch();
        if let Some(file) = Section::open_free(&quiet, String::new(), 0..0, document)
            && let Some(timeline) = file.entry("timeline")
            && let DocumentValue::List(items) = &timeline.node.value
        {
            for item in items {
                let mark = Section::open_free(&quiet, String::new(), item.span.clone(), item);
                let apply = mark.and_then(|mark| mark.free_section("apply"));
                if let Some(config) =
                    apply.and_then(|apply| configuration::read(&apply, "config", folder))
                {
                    names.add(&config.fleet);
                }
            }
        }
        names
    }

    fn add(&mut self, config: &FleetSpec) {
        self.pools.extend(config.pools.iter().map(|pool| pool.name.clone()));
        self.providers.extend(config.providers.iter().map(|one| one.name.clone()));
    }

    /// Parses a required pool name and checks that the pool exists.
    pub(super) fn pool(&self, section: &Section<'_>, key: &str) -> Option<String> {
        known(section, key, "pool", &self.pools)
    }

    /// Parses a required provider name and checks that the provider exists.
    pub(super) fn provider(&self, section: &Section<'_>, key: &str) -> Option<String> {
        known(section, key, "provider", &self.providers)
    }

    /// Returns all provider names.
    pub(super) fn providers(&self) -> Vec<&str> {
        self.providers.iter().map(String::as_str).collect()
    }
}

fn known(section: &Section<'_>, key: &str, what: &str, names: &BTreeSet<String>) -> Option<String> {
    let name = section.required_text(key, names.first().map_or("training", String::as_str))?;
    if names.contains(&name) {
        return Some(name);
    }
    let all: Vec<_> = names.iter().map(String::as_str).collect();
    let hint = match nearest(&name, &all) {
        Some(near) => format!("did you mean `{near}`?"),
        None => format!("the configuration has {}", all.join(", ")),
    };
    section.problem(key, format!("there is no {what} `{name}`; {hint}"));
    None
}
