//! A pool's `topology` block.

use navarch_proto::fleet::PoolTopology;

use crate::{
    key::{block::keys, declaration::Key, field::Field, types::text_or_empty},
    syntax::{section::Section, yaml::Yaml},
};

const DEFAULT_PREFIX: &str = "navarch.dev/";

keys! {
    /// Where the locations of a pool's nodes are read and published.
    pub(crate) static TOPOLOGY: PoolTopology = "topology".check(check) {
        /// Whether the provider is asked where its machines are. Default: `true`.
        from_provider: Field::new("boolean", |at, key| Some(!at.flag(key)?), |no| (!no).to_string())
            .exports_zero() => ignores_provider;
        /// Whether Kubernetes nodes get topology labels. Default: `false`.
        node_labels: Key::<String>::new("boolean")
            .write(|prefix| (!prefix.is_empty()).then(|| Yaml::Scalar("true".into())))
            => label_prefix;
        /// The prefix of those labels.
        label_prefix: text_or_empty().default(DEFAULT_PREFIX.into()) => label_prefix;
    }
}

/// Drops a block that has only defaults, so that it needs no feature level.
pub(crate) fn drop_default(_: &Section<'_>, _: &str, topology: &mut Option<PoolTopology>) {
    topology.take_if(|topology| *topology == PoolTopology::default());
}

fn check(block: &Section<'_>, PoolTopology { label_prefix: prefix, .. }: &mut PoolTopology) {
    let sets_labels = block.flag("node_labels").unwrap_or(false);
    // The prefix must be valid in a Kubernetes label. Source: "Syntax and character set" in the
    // Kubernetes documentation of labels.
    let is_part = |part: &str| {
        let is_plain = |one: char| one.is_ascii_lowercase() || one.is_ascii_digit() || one == '-';
        !part.is_empty() && part.chars().all(is_plain) && part.trim_matches('-') == part
    };
    if !prefix
        .strip_suffix('/')
        .is_some_and(|name| name.len() <= 253 && name.split('.').all(is_part))
    {
        let message =
            format!("`{prefix}` is not a DNS name that ends in `/`, such as `{DEFAULT_PREFIX}`");
        block.problem("label_prefix", message);
    } else if block.has("label_prefix") && !sets_labels {
        block.warning("label_prefix", "has no effect without `node_labels: true`");
    }
    if !sets_labels {
        prefix.clear();
    }
}
