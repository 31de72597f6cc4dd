//! Label selectors in the syntax of kubectl:
//! <https://kubernetes.io/docs/concepts/overview/working-with-objects/labels/#label-selectors>.

use std::{collections::BTreeSet, str::FromStr};

use clap::Args;
use navarch_proto::api::{ListNodesRequest, NodeInfo};

use super::list;
use crate::{
    failure::Failure,
    invocation::Invocation,
    names::{suggestion, warn_unless_known},
};

const MAX_BYTES: usize = 64 << 10;

/// The `-l` flags of a command. A node must match all of them.
#[derive(Clone, Debug, Args)]
pub(crate) struct Selectors {
    /// Select nodes by label, such as rack=7, 'a=1,b!=2', 'rack in (7,8)', rack or '!rack'; may be
    /// repeated
    #[arg(short = 'l', long = "label", visible_alias = "selector", value_name = "SELECTOR")]
    #[arg(value_parser = Selector::or_label)]
    labels: Vec<Selector>,
}

#[derive(Clone, Debug)]
struct Selector {
    text: String,
    requirements: Vec<Requirement>,
}

#[derive(Clone, Debug)]
struct Requirement {
    key: String,
    /// The accepted values. If there are none, any value is accepted.
    values: BTreeSet<String>,
    is_negated: bool,
}

impl Selectors {
    pub(crate) fn is_empty(&self) -> bool {
        self.labels.is_empty()
    }

    /// Returns the labels if every selector is a plain `key=value`, which the API can evaluate.
    pub(crate) fn plain<C: FromIterator<(String, String)>>(&self) -> Option<C> {
        let plain = |selector: &Selector| match &selector.requirements[..] {
            [Requirement { key, values, is_negated: false }] if values.len() == 1 => {
                Some((key.clone(), values.first()?.clone()))
            }
            _ => None,
        };
        self.labels.iter().map(plain).collect()
    }

    /// Lists the nodes that match both `request` and the selectors. Also returns a warning if a
    /// selector excludes a label that no node has, because a misspelled key then selects every node.
    pub(crate) async fn list(
        &self,
        request: ListNodesRequest,
        invocation: &Invocation,
    ) -> Result<(Vec<NodeInfo>, Option<String>), Failure> {
        if let Some(labels) = self.plain() {
            let nodes = list::nodes(ListNodesRequest { labels, ..request }, invocation).await?;
            if nodes.is_empty() {
                self.warn_of_unknown_labels(invocation).await?;
            }
            return Ok((nodes, None));
        }
        let mut nodes = list::nodes(request, invocation).await?;
        for unmatched in
            self.labels.iter().filter(|one| !nodes.iter().any(|node| one.matches(node)))
        {
            unmatched
                .text
                .parse::<Selector>()
                .map_err(|error| Failure::usage(format!("-l: {error}")))?;
        }
        let warning = self.unknown_exclusion(&nodes);
        nodes.retain(|node| self.labels.iter().all(|selector| selector.matches(node)));
        if nodes.is_empty() {
            self.warn_of_unknown_labels(invocation).await?;
        }
        Ok((nodes, warning))
    }

    /// Warns about each required label that no node of the fleet has.
    async fn warn_of_unknown_labels(&self, invocation: &Invocation) -> Result<(), Failure> {
        let all = self.labels.iter().flat_map(|selector| &selector.requirements);
        let required: Vec<_> = all.filter(|one| !one.is_negated).collect();
        if required.is_empty() {
            return Ok(());
        }
        let nodes = list::nodes(ListNodesRequest::default(), invocation).await?;
        let labels = || nodes.iter().flat_map(labels_of);
        let keys: BTreeSet<_> = labels().map(|(key, _)| key.clone()).collect();
        for Requirement { key, values, .. } in required {
            warn_unless_known("no node has the label", key, &keys);
            let known: BTreeSet<_> =
                labels().filter(|(name, _)| *name == key).map(|(_, value)| value.clone()).collect();
            if let Some(value) =
                values.first().filter(|_| keys.contains(key) && values.is_disjoint(&known))
            {
                warn_unless_known(&format!("no node's label `{key}` is"), value, &known);
            }
        }
        Ok(())
    }

    /// Like [`Selectors::list`], but treats a selector that excludes an unknown label as an error,
    /// for commands that change nodes.
    pub(crate) async fn targets(
        &self,
        request: ListNodesRequest,
        invocation: &Invocation,
    ) -> Result<Vec<NodeInfo>, Failure> {
        match self.list(request, invocation).await? {
            (nodes, None) => Ok(nodes),
            (_, Some(warning)) => Err(Failure::usage(warning)
                .help("nothing was changed; correct that part of the selector, or remove it")),
        }
    }

    fn unknown_exclusion(&self, nodes: &[NodeInfo]) -> Option<String> {
        let keys: BTreeSet<_> =
            nodes.iter().flat_map(labels_of).map(|(key, _)| key.as_str()).collect();
        let mut all = self.labels.iter().flat_map(|selector| &selector.requirements);
        let key = &all.find(|one| one.is_negated && !keys.contains(one.key.as_str()))?.key;
        let hint = suggestion(key, keys);
        (!nodes.is_empty()).then(|| {
            format!(
                "none of the nodes has the label `{key}`, so that part of the selector \
                excludes nothing{hint}"
            )
        })
    }
}

/// Returns the labels of a node's agent, and then those from Kubernetes.
fn labels_of(node: &NodeInfo) -> impl Iterator<Item = (&String, &String)> {
    node.metadata.iter().flat_map(|one| &one.labels).chain(&node.scheduler_labels)
}

impl Selector {
    /// Parses a selector. Any `key=value` is accepted even if it is not valid selector syntax,
    /// because a node may have such a label.
    fn or_label(text: &str) -> Result<Self, String> {
        if text.len() > MAX_BYTES {
            return Err(format!(
                "the selector has {} bytes, and the limit is {MAX_BYTES}; select fewer values at a time",
                text.len()
            ));
        }
        let label = text
            .find('=')
            .filter(|at| *at > 0)
            .map(|_| Self { text: text.to_owned(), requirements: Vec::new() });
        text.parse().or_else(|error| label.ok_or(error))
    }

    fn matches(&self, node: &NodeInfo) -> bool {
        let label =
            |key: &str| labels_of(node).find(|(name, _)| *name == key).map(|(_, value)| value);
        let holds = |one: &Requirement| {
            let is_accepted = |value: &String| one.values.is_empty() || one.values.contains(value);
            label(&one.key).is_some_and(is_accepted) != one.is_negated
        };
        // The whole selector is also tried as one `key=value`, because a label's value may contain
        // commas, unlike in Kubernetes.
        let is_label = |(key, value): (&str, &str)| label(key).is_some_and(|own| own == value);
        (!self.requirements.is_empty() && self.requirements.iter().all(holds))
            || self.text.split_once('=').is_some_and(is_label)
    }
}

impl FromStr for Selector {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut is_in_set = false;
        let parts = text.split(|letter| {
            is_in_set = letter == '(' || (is_in_set && letter != ')');
            letter == ',' && !is_in_set
        });
        let parse = |part: &str| {
            requirement(part.trim()).ok_or_else(|| {
                format!(
                    "cannot read {part:?}; write key=value, key!=value, 'key in (a,b)', 'key notin \
                     (a,b)', key or '!key', and separate several with commas"
                )
            })
        };
        Ok(Self {
            text: text.to_owned(),
            requirements: parts.map(parse).collect::<Result<_, _>>()?,
        })
    }
}

fn requirement(text: &str) -> Option<Requirement> {
    let (key, values, is_negated) = if let Some((key, value)) = text.split_once('=') {
        let negated = key.strip_suffix('!');
        let value = value.strip_prefix('=').filter(|_| negated.is_none()).unwrap_or(value).trim();
        // Rejects operators of other query languages, such as `=~`, and requirements that are not
        // separated by a comma.
        let is_misread = value.starts_with(['=', '~', '!'])
            || (value.contains('=') && value.contains([' ', ';', '&', '(']));
        (negated.unwrap_or(key), vec![(!is_misread).then_some(value)?], negated.is_some())
    } else if let Some((head, set)) = text.split_once('(') {
        let (key, operator) = head.trim_end().rsplit_once(char::is_whitespace)?;
        let set = set
            .strip_suffix(')')
            .filter(|set| !set.trim().is_empty() && !set.contains(['(', ')']))?;
        let operator = Some(operator).filter(|word| matches!(*word, "in" | "notin"))?;
        (key, set.split(',').map(str::trim).collect(), operator == "notin")
    } else {
        (text.trim_prefix('!'), Vec::new(), text.starts_with('!'))
    };
    let (key, values) = (key.trim().to_owned(), values.into_iter().map(str::to_owned).collect());
    let is_syntax = |letter: char| letter.is_whitespace() || "!()<>~".contains(letter);
    (!key.is_empty() && !key.contains(is_syntax)).then_some(Requirement { key, values, is_negated })
}

#[cfg(test)]
mod tests {
    use navarch_proto::api::NodeMetadata;

    use super::*;

    #[test]
    fn selectors_match_as_in_kubectl() {
        let labels = [("rack", "7"), ("gpu", "H100 (SXM)"), ("teams", "a,b"), ("empty", "")];
        let labels = labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        let metadata = Some(NodeMetadata { labels, ..Default::default() });
        let node = NodeInfo { metadata, ..Default::default() };
        let matches = |text: &str| text.parse::<Selector>().unwrap().matches(&node);
        let matching = "rack=7|rack == 7|rack!=8|row!=1|rack|!row|rack in (6, 7),gpu|rack notin(8)|\
                        row notin (1)|gpu=H100 (SXM),rack=7|teams=a,b|empty=";
        for text in matching.split('|') {
            assert!(matches(text), "{text}");
        }
        for text in
            "rack=8|rack!=7|row|!rack|rack=7,row=1|row in (1)|rack notin (7,8)|row=".split('|')
        {
            assert!(!matches(text), "{text}");
        }
    }

    #[test]
    fn malformed_selector_is_an_error() {
        let malformed = "|=7|a=1,|a=1,,b|a in 7|a in (7|a in ()|a is (7)|a=1 b=2|a=1;b=2|!a=1|a>1|\
                         a>=1|a=~x|a!==1|a===1|a=!1|!|a in (1) b|a in (1,b=2";
        for text in malformed.split('|') {
            assert!(text.parse::<Selector>().is_err(), "{text}");
        }
    }

    #[test]
    fn selector_above_the_size_limit_is_an_error() {
        let text = format!("a={}", "b".repeat(MAX_BYTES - 2));
        assert!(Selector::or_label(&text).is_ok());
        assert!(Selector::or_label(&(text + "b")).unwrap_err().contains("has 65537 bytes"));
    }

    #[test]
    fn fuzz_only_a_negated_selector_matches_a_node_without_labels() {
        const WORDS: [&str; 9] = [",", "=", "!=", "!", "(", ")", " in ", " notin ", "\u{a0}"];
        let target = navarch_fuzz::Target::text("selector", &WORDS);
        target.seed("a=1,b!=2").seed("rack in (7,8),row").seed("!a").check(|input| {
            let text = String::from_utf8_lossy(input);
            if Selector::or_label(&text).is_ok_and(|one| one.matches(&NodeInfo::default())) {
                assert!(text.contains('!') || text.contains("notin"));
            }
        });
    }
}
