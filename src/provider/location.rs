//! A machine's position in the network topology, as reported by its provider.

use navarch_fleet::{
    check_domain_name,
    limits::{MAX_DOMAIN_NAME_BYTES, MAX_PATH_DEPTH},
};

/// Length in hex digits of the hash that keeps sanitized switch and domain names distinct.
const HASH_DIGITS: usize = 16;

/// The switches above a machine, and its NVLink domain.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MachineLocation {
    /// The provider's ID for the machine.
    pub machine: String,
    /// The switches from the top level to the nearest, separated by `/`. Empty if unknown.
    pub path: String,
    /// The NVLink domain. Empty if unknown.
    pub nvlink_domain: String,
}

impl MachineLocation {
    /// Creates a location from a provider's own names, with the top-level switch first. Empty names
    /// are left out. Names that Navarch cannot store are rewritten, and distinct ones stay distinct.
    pub fn new<'a>(
        machine: &str,
        switches: impl IntoIterator<Item = &'a str>,
        nvlink_domain: &str,
    ) -> Self {
        let switches: Vec<_> = switches.into_iter().filter(|name| !name.is_empty()).collect();
        // If the network has more switch tiers than Navarch supports, the top tiers are merged.
        let (top, rest) = switches.split_at(switches.len().saturating_sub(MAX_PATH_DEPTH - 1));
        let top = (!top.is_empty()).then(|| valid_name(&top.join("/")));
        let path: Vec<_> = top.into_iter().chain(rest.iter().copied().map(valid_name)).collect();
        Self {
            machine: machine.to_owned(),
            path: path.join("/"),
            nvlink_domain: valid_name(nvlink_domain),
        }
    }

    /// Returns whether neither the path nor the NVLink domain is known.
    pub fn is_unknown(&self) -> bool {
        self.path.is_empty() && self.nvlink_domain.is_empty()
    }
}

fn valid_name(name: &str) -> String {
    if name.is_empty() || check_domain_name(name).is_ok() {
        return name.to_owned();
    }
    let words = name.split(|letter: char| !letter.is_ascii_alphanumeric());
    let mut readable: String =
        words.filter(|word| !word.is_empty()).flat_map(|word| [word, "-"]).collect();
    readable.truncate(MAX_DOMAIN_NAME_BYTES - HASH_DIGITS);
    readable + &blake3::hash(name.as_bytes()).to_hex()[..HASH_DIGITS]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use navarch_fleet::check_path;

    use super::*;

    #[test]
    fn location_keeps_valid_switch_names_and_omits_empty_ones() {
        let location = MachineLocation::new("m", ["nn-1", "", "leaf_2.a"], "cb-1");
        assert_eq!((&*location.path, &*location.nvlink_domain), ("nn-1/leaf_2.a", "cb-1"));
        assert!(MachineLocation::new("m", [""], "").is_unknown());
    }

    #[test]
    fn sanitized_location_names_are_valid_and_distinct() {
        let long = ["a", "b"].map(|end| "x".repeat(200) + end);
        let names =
            ["rack 1", "rack/1", "rack:1", "rack-1", "\u{e4}", "\u{f6}", &long[0], &long[1]];
        let mut paths = BTreeSet::new();
        for name in names {
            let location = MachineLocation::new("m", [name], name);
            assert_eq!(check_domain_name(&location.path), Ok(()));
            assert_eq!(location.path, location.nvlink_domain);
            assert!(paths.insert(location.path), "{name}");
        }
    }

    #[test]
    fn topology_paths_with_too_many_levels_are_shortened_and_stay_distinct() {
        let [one, two] = ["a", "b"].map(|top| {
            MachineLocation::new("m", [top, "1", "2", "3", "4", "5", "6", "7", "8", "9"], "").path
        });
        assert_eq!(check_path(&one), Ok(()));
        assert!(one != two && one.ends_with("/3/4/5/6/7/8/9"), "{one}");
    }

    #[test]
    fn fuzz_any_machine_location_from_a_provider_is_sanitized_into_a_valid_topology_path() {
        let target = navarch_fuzz::Target::document("provider-location", &["/", "..", "a b"]);
        target.cases(500).seed("n1\nn2\nc\nd\ne\nf\ng\nh\ni").check(|input| {
            let text = String::from_utf8_lossy(input);
            let MachineLocation { path, nvlink_domain: name, .. } =
                MachineLocation::new("m", text.lines(), &text);
            assert!(path.is_empty() || navarch_fleet::check_path(&path).is_ok());
            assert!(name.is_empty() || navarch_fleet::check_domain_name(&name).is_ok());
        });
    }
}
