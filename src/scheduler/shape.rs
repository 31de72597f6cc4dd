//! Infers the resources, labels and taints of a pool's future nodes from the nodes that have joined
//! the scheduler.

use std::collections::BTreeMap;

use navarch_proto::fleet::{LabelValues, NodeShape};

use crate::waiting::raise;

/// The labels whose value is a node's own name or ID, which no new machine will have.
pub(crate) const IDENTITY_LABELS: [&str; 3] =
    ["kubernetes.io/hostname", "navarch.dev/instance", "metadata.name"];
/// Maximum number of labels or resources recorded for a pool's nodes. Node Feature Discovery sets
/// about 100 labels.
const MAX_ENTRIES: usize = 500;
/// Maximum values kept per label. A label with more values, such as a rack number, describes
/// individual nodes rather than the pool.
const MAX_VALUES: usize = 8;

/// Returns the shape (resources, labels and taints) of the nodes at one launch location.
///
/// `nodes` are the shapes of the location's ready nodes, each with whether the node has had time to
/// announce all its labels and devices. `known` is the last result. A peculiarity of one node, such
/// as an operator's taint, must not exclude work from the pool. The result is therefore the most
/// permissive combination of the shapes, and `IdleCheck` detects work that still does not fit.
pub fn learn<'a>(
    known: Option<&NodeShape>,
    nodes: impl IntoIterator<Item = (&'a NodeShape, bool)>,
) -> Option<NodeShape> {
    let (settled, young): (Vec<_>, Vec<_>) = nodes.into_iter().partition(|(_, settled)| *settled);
    let complete = known.filter(|known| known.is_complete);
    let is_complete = !settled.is_empty();
    let nodes = if is_complete || complete.is_some() { settled } else { young };
    let Some((first, _)) = nodes.first() else { return known.cloned() };
    let mut shape = NodeShape { taints: first.taints.clone(), is_complete, ..NodeShape::default() };
    for (node, _) in &nodes {
        raise(&mut shape.resources, &node.resources);
    }
    for node in complete.into_iter().chain(nodes.iter().map(|(node, _)| *node)) {
        shape.taints.retain(|taint| node.taints.contains(taint));
        add_labels(&mut shape, node);
    }
    // Keep resources that the pool's nodes used to advertise, because a device plugin may only be
    // restarting. Where the nodes still advertise a resource, the current amount applies, because
    // their daemons' requests may have changed.
    for (name, amount) in complete.iter().flat_map(|known| &known.resources) {
        shape.resources.entry(name.clone()).or_insert(*amount);
    }
    shape.resources = shape.resources.into_iter().take(MAX_ENTRIES).collect();
    Some(shape)
}

fn add_labels(shape: &mut NodeShape, node: &NodeShape) {
    for (name, LabelValues { values }) in &node.labels {
        let is_full = shape.labels.len() >= MAX_ENTRIES && !shape.labels.contains_key(name);
        if is_full || IDENTITY_LABELS.contains(&name.as_str()) {
            continue;
        }
        let known = &mut shape.labels.entry(name.clone()).or_default().values;
        for value in values {
            if known.len() < MAX_VALUES && !known.contains(value) {
                known.push(value.clone());
            }
        }
    }
}

/// Converts a node's labels to the format of `NodeShape`, which has a list of values per label.
pub(crate) fn label_values<'a>(
    labels: impl IntoIterator<Item = (&'a String, &'a String)>,
) -> BTreeMap<String, LabelValues> {
    let entry = |(name, value): (&String, &String)| {
        (name.clone(), LabelValues { values: vec![value.clone()] })
    };
    labels.into_iter().map(entry).collect()
}

#[cfg(test)]
mod tests {
    use navarch_proto::fleet::Taint;

    use super::*;

    fn node(cpu: u64, zone: &str, taints: &[&str]) -> NodeShape {
        let labels = [("zone", zone), ("kubernetes.io/hostname", "a")];
        let labels = labels.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let taint = |key: &&str| Taint { key: (*key).to_owned(), ..Taint::default() };
        NodeShape {
            resources: [("cpu".to_owned(), cpu)].into(),
            labels: label_values(labels.iter().map(|(name, value)| (name, value))),
            taints: taints.iter().map(taint).collect(),
            is_complete: false,
        }
    }

    #[test]
    fn node_template_of_a_pool_merges_initialized_nodes_using_the_most_permissive_values() {
        let (one, two) = (node(7, "a", &["gpu", "debug"]), node(6, "b", &["gpu"]));
        let young = node(8, "c", &[]);
        let shape = learn(None, [(&one, true), (&two, true), (&young, false)]).unwrap();
        assert!(shape.is_complete);
        assert_eq!((shape.resources["cpu"], &shape.taints), (7, &two.taints));
        assert_eq!(Vec::from_iter(shape.labels.keys()), ["zone"]);
        assert_eq!(shape.labels["zone"].values, ["a", "b"]);
        assert_eq!(learn(Some(&shape), []), Some(shape.clone()), "an empty pool keeps its shape");
        assert_eq!(learn(Some(&shape), [(&young, false)]), Some(shape.clone()));
        let later = learn(Some(&shape), [(&node(5, "a", &["gpu", "debug"]), true)]).unwrap();
        assert_eq!((later.resources["cpu"], &later.taints), (5, &two.taints));
    }

    #[test]
    fn provisional_node_template_of_a_pool_is_replaced_once_a_node_is_fully_initialized() {
        let first = learn(None, [(&node(8, "a", &[]), false)]).unwrap();
        assert!(!first.is_complete);
        let shape = learn(Some(&first), [(&node(7, "a", &["gpu"]), true)]).unwrap();
        assert_eq!((shape.resources["cpu"], shape.taints.len()), (7, 1));
    }
}
