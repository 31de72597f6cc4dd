use std::collections::BTreeMap;

use navarch_proto::fleet::{FleetSpec, PoolSpec, ProviderSpec};

use crate::{
    file::FILE,
    key::{block::Block, leaves::Leaves},
    pool::POOL,
    provider::PROVIDER,
};

/// Lists the differences between two fleet specifications, one line per change, sorted by key.
/// Examples are `pools.training.max_nodes: 8 -> 16` and `pools.batch: removed`.
///
/// HTTP header values are hidden. A pool or provider that is already being removed is not reported
/// again.
pub fn diff(old: &FleetSpec, new: &FleetSpec) -> Vec<String> {
    diff_with_removal_notes(old, new, |_, _| String::new())
}

/// Like `diff`, but appends a note to each removal. `left` receives the block and name of a removed
/// pool or provider, and describes what happens to its machines.
pub fn diff_with_removal_notes(
    old: &FleetSpec,
    new: &FleetSpec,
    left: impl Fn(&str, &str) -> String,
) -> Vec<String> {
    let mut lines = leaves_of(&FILE, old, "").changes(&leaves_of(&FILE, new, ""));
    lines.extend(block_changes(&old.providers, &new.providers, &left));
    lines.extend(block_changes(&old.pools, &new.pools, &left));
    lines.sort_unstable();
    lines
}

/// A named entry of the `providers` or `pools` block.
trait Named {
    const BLOCK: &'static str;

    fn name(&self) -> &str;

    /// Returns whether the entry was removed and is waiting for its machines to terminate.
    fn retiring(&self) -> bool;

    fn leaves(&self, path: &str) -> Leaves;
}

impl Named for ProviderSpec {
    const BLOCK: &'static str = "providers";

    fn name(&self) -> &str {
        &self.name
    }

    fn retiring(&self) -> bool {
        self.retiring
    }

    fn leaves(&self, path: &str) -> Leaves {
        leaves_of(&PROVIDER, self, path)
    }
}

impl Named for PoolSpec {
    const BLOCK: &'static str = "pools";

    fn name(&self) -> &str {
        &self.name
    }

    fn retiring(&self) -> bool {
        self.retiring
    }

    fn leaves(&self, path: &str) -> Leaves {
        leaves_of(&POOL, self, path)
    }
}

/// Lists the added, changed and removed entries of one block.
fn block_changes<T: Named>(
    old: &[T],
    new: &[T],
    left: &impl Fn(&str, &str) -> String,
) -> Vec<String> {
    fn by_name<T: Named>(specs: &[T]) -> BTreeMap<&str, &T> {
        specs.iter().map(|spec| (spec.name(), spec)).collect()
    }
    let (old, new) = (by_name(old), by_name(new));
    let mut lines = Vec::new();
    for (name, spec) in &new {
        let path = format!("{}.{name}", T::BLOCK);
        let Some(before) = old.get(name) else {
            lines.push(format!("{path}: added"));
            continue;
        };
        if before.retiring() && !spec.retiring() {
            lines.push(format!("{path}: kept (its pending removal is canceled)"));
        }
        lines.extend(before.leaves(&path).changes(&spec.leaves(&path)));
    }
    let gone = old.iter().filter(|(name, spec)| !new.contains_key(*name) && !spec.retiring());
    lines.extend(
        gone.map(|(name, _)| format!("{}.{name}: removed{}", T::BLOCK, left(T::BLOCK, name))),
    );
    lines
}

fn leaves_of<T: 'static>(block: &Block<T>, spec: &T, path: &str) -> Leaves {
    let mut leaves = Leaves::default();
    block.diff(spec, path, &mut leaves);
    leaves
}
