//! Converts the host names, addresses and Slurm host lists of a command line to node IDs.

use std::collections::{BTreeMap, BTreeSet};

use navarch_client::rpc::ResolveNodes;
use navarch_fleet::limits::{MAX_ID_BYTES, MAX_NODE_NAMES};
use navarch_proto::api::{NodeMatches, ResolveNodesRequest};
use navarch_scheduler::slurm::host_list;
use navarch_util::{excerpt, one_line, typed};
use tonic::Code;

use crate::{
    failure::{Failure, FailureKind},
    invocation::Invocation,
};

/// The maximum number of unknown names in an error message.
const MAX_LISTED: usize = 10;

/// The nodes of each name. Unknown names are absent.
type MatchesByName = BTreeMap<String, NodeMatches>;

/// Returns the ID of the node that has this ID, host name or address. An unknown name is returned
/// unchanged, because records of a deleted node may still have it.
pub(crate) async fn one(name: &str, invocation: &Invocation) -> Result<String, Failure> {
    // An empty name means "any node" to a filter, which a stray character must not select.
    let cleaned = Some(typed::name(name)).filter(|name| !name.is_empty()).unwrap_or(name);
    let Some(found) = look_up(&[name.to_owned(), cleaned.to_owned()], invocation).await? else {
        return Ok(name.to_owned());
    };
    let name = if found.contains_key(name) { name } else { cleaned };
    let is_list = || host_list::expand_up_to(name, MAX_NODE_NAMES).is_ok_and(|all| all.len() > 1);
    match found.get(name) {
        Some(matches) => only_node(name, matches),
        None if name.contains('[') && is_list() => {
            let text = format!("`{name}` is a host list, but this command takes one node");
            Err(Failure::usage(one_line(&text)).help("run the command once for each node"))
        }
        None => Ok(name.to_owned()),
    }
}

/// Returns whether a node has this ID, host name or address, or `None` if that is unknown.
pub(crate) async fn exists(name: &str, invocation: &Invocation) -> Option<bool> {
    let names = [name.to_owned(), typed::name(name).to_owned()];
    Some(!look_up(&names, invocation).await.ok()??.is_empty())
}

/// Returns the IDs of the nodes that IDs, host names, addresses and host lists refer to, in order
/// and without duplicates.
///
/// One unknown name fails the whole command, unless all other arguments are plain node IDs. It is
/// then returned unchanged and fails alone, because scripts pass IDs of nodes that may be gone.
pub(crate) async fn many(
    arguments: &[String],
    invocation: &Invocation,
) -> Result<Vec<String>, Failure> {
    // The arguments are looked up before they are expanded, because an ID may contain brackets.
    let Some(mut found) = look_up(arguments, invocation).await? else {
        return Ok(arguments.to_vec());
    };
    let names = expand(arguments, &found)?;
    let has_lists = names != arguments;
    if has_lists {
        found = look_up(&names, invocation).await?.unwrap_or_default();
    }
    let id_of = |name: &String| match found.get(name) {
        Some(matches) => only_node(name, matches),
        None => Ok(name.clone()),
    };
    let mut ids = names.iter().map(id_of).collect::<Result<Vec<_>, _>>()?;
    let unknown = names.iter().map(String::as_str).filter(|name| !found.contains_key(*name));
    let unknown: Vec<_> = unknown.collect();
    if !unknown.is_empty() && ids != arguments {
        return Err(not_found(&unknown));
    }
    let mut seen = BTreeSet::new();
    ids.retain(|id| seen.insert(id.clone()));
    Ok(ids)
}

/// Returns `None` if the replicas run a release that accepts only node IDs.
async fn look_up(
    names: &[String],
    invocation: &Invocation,
) -> Result<Option<MatchesByName>, Failure> {
    let (client, mut found) = (invocation.client()?, MatchesByName::new());
    let names = names.iter().filter(|name| (1..=MAX_ID_BYTES).contains(&name.len()));
    for chunk in names.cloned().collect::<Vec<_>>().chunks(MAX_NODE_NAMES) {
        let request = ResolveNodesRequest { names: chunk.to_vec() };
        let matches = match client.call::<ResolveNodes>(request, &invocation.call_options()).await {
            Ok(answer) => answer.message.matches,
            Err(error) if error.code() == Code::Unimplemented => return Ok(None),
            Err(error) => return Err(Failure::from_call("look up the nodes", &error)),
        };
        found.extend(chunk.iter().cloned().zip(matches).filter(|(_, one)| one.count > 0));
    }
    Ok(Some(found))
}

/// Expands each argument that is not a node's name as a host list.
fn expand(arguments: &[String], found: &MatchesByName) -> Result<Vec<String>, Failure> {
    let (mut names, mut expanded) = (Vec::new(), 0);
    // A shell leaves such an argument for each blank line of a file with CRLF line ends.
    let is_blank_line = |text: &String| !text.is_empty() && typed::visible(text).is_empty();
    let has_names = !arguments.iter().all(is_blank_line);
    for argument in arguments.iter().filter(|one| !(has_names && is_blank_line(one))) {
        if found.contains_key(argument) {
            names.push(argument.clone());
            continue;
        }
        let invalid = |why: String| {
            Failure::usage(format!("cannot use `{}`: {why}", excerpt(argument))).help(
                "nothing was changed; write a host list such as 'gpu-[01-16,20]', or select \
                 nodes with --pool",
            )
        };
        let list =
            host_list::expand_up_to(&typed::visible(argument), MAX_NODE_NAMES).map_err(invalid)?;
        expanded += list.len();
        // A request without node IDs would select a whole pool.
        if list.is_empty() {
            return Err(invalid("it names no node".to_owned()));
        }
        if expanded > MAX_NODE_NAMES {
            return Err(invalid(format!("the host lists have more than {MAX_NODE_NAMES} names")));
        }
        names.extend(list);
    }
    Ok(names)
}

fn only_node(name: &str, matches: &NodeMatches) -> Result<String, Failure> {
    let NodeMatches { count, node_ids } = matches;
    if let [id] = node_ids.as_slice() {
        return Ok(id.clone());
    }
    let more = if *count as usize > node_ids.len() { ", ..." } else { "" };
    let ids = node_ids.join(", ");
    let text = format!("`{name}` is ambiguous: it matches {count} nodes ({ids}{more})");
    Err(Failure::usage(one_line(&text)).help("nothing was changed; use a node ID"))
}

fn not_found(names: &[&str]) -> Failure {
    let (listed, others) = names.split_at(names.len().min(MAX_LISTED));
    let mut text = format!("no node has the ID, host name or address {}", listed.join(", "));
    if !others.is_empty() {
        text += &format!(", or {} more of the names", others.len());
    }
    Failure::new(FailureKind::NotFound, one_line(&text))
        .help("nothing was changed; `navarch list -o wide` shows the nodes and their host names")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expanded(arguments: &[&str]) -> Result<Vec<String>, Failure> {
        let found = [("odd\u{a0}".to_owned(), NodeMatches::default())].into();
        expand(&arguments.iter().map(ToString::to_string).collect::<Vec<_>>(), &found)
    }

    #[test]
    fn node_lists_as_people_save_them_read_like_clean_ones() {
        for arguments in [
            &["\u{feff}n1\r", "n2\u{a0}\r", "\r", "n3\u{200b}"][..],
            &["\u{feff}n1\r\nn2\r\n\r\nn3\r"],
            &["n[1-2],\u{a0}n3\r"],
        ] {
            assert_eq!(expanded(arguments).unwrap(), ["n1", "n2", "n3"], "{arguments:?}");
        }
        assert_eq!(expanded(&["odd\u{a0}"]).unwrap(), ["odd\u{a0}"]);
    }

    #[test]
    fn arguments_without_a_name_never_select_a_whole_pool() {
        for arguments in [&["\r"][..], &["\u{feff}", "\r"], &["n1", ""]] {
            assert!(expanded(arguments).unwrap_err().to_string().contains("names no node"));
        }
    }
}
