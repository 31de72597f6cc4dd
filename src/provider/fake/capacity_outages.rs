use std::collections::BTreeSet;

/// The instance types for which a simulated cloud currently has no capacity.
#[derive(Clone, Debug, Default)]
pub(super) struct CapacityOutages {
    all: bool,
    types: BTreeSet<String>,
}

impl CapacityOutages {
    /// Starts or ends an outage for one instance type or, with `None`, for all. Ending the outage
    /// for all types also ends every per-type outage.
    pub(super) fn set(&mut self, instance_type: Option<&str>, is_active: bool) {
        match (instance_type, is_active) {
            (None, true) => self.all = true,
            (None, false) => *self = Self::default(),
            (Some(name), true) => {
                self.types.insert(name.to_owned());
            }
            (Some(name), false) => {
                self.types.remove(name);
            }
        }
    }

    /// Returns whether an outage affects the instance type.
    pub(super) fn cover(&self, instance_type: &str) -> bool {
        self.all || self.types.contains(instance_type)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn simulated_capacity_outage_blocks_one_or_all_instance_types_until_the_outage_ends() {
        let mut outages = CapacityOutages::default();
        outages.set(Some("a"), true);
        assert_eq!((outages.cover("a"), outages.cover("b")), (true, false));
        outages.set(None, true);
        outages.set(Some("a"), false);
        assert!(outages.cover("a") && outages.cover("b"));
        outages.set(Some("b"), true);
        outages.set(None, false);
        assert!(!outages.cover("a") && !outages.cover("b"));
    }
}
