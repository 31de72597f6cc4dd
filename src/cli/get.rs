use clap::Args;
use navarch_client::rpc::GetNode;
use navarch_proto::api;

use super::{failure::Failure, invocation::Invocation};

/// `navarch get ID`, and `navarch get TYPE [NAME]` as kubectl has it.
#[derive(Clone, Debug, Args)]
pub(crate) struct GetArguments {
    /// The node; or a type: nodes, instances, pools, replicas, gpus, breakers or events
    node_id: String,
    /// With a type: the one record to show
    name: Option<String>,
}

/// A type of records, and the commands that show them.
struct Type {
    names: &'static [&'static str],
    list: &'static [&'static str],
    one: Option<&'static [&'static str]>,
}

const TYPES: &[Type] = &[
    Type { names: &["nodes", "node", "no"], list: &["list"], one: Some(&["node", "get"]) },
    Type {
        names: &["instances", "instance"],
        list: &["instance", "list"],
        one: Some(&["instance", "get"]),
    },
    Type { names: &["pools", "pool"], list: &["pool", "list"], one: Some(&["pool", "get"]) },
    Type { names: &["replicas", "replica"], list: &["replica", "list"], one: None },
    Type { names: &["gpus", "gpu"], list: &["gpu", "list"], one: None },
    Type { names: &["breakers", "breaker"], list: &["breaker", "list"], one: None },
    Type { names: &["events", "event", "ev"], list: &["events"], one: None },
];

impl GetArguments {
    /// The command line that a type stands for; none: a node is named.
    pub(crate) fn command_line(&self) -> Result<Option<Vec<&str>>, Failure> {
        let named = TYPES.iter().find(|known| known.names.contains(&self.node_id.as_str()));
        let Some(named) = named else {
            if self.name.is_none() {
                return Ok(None);
            }
            let types: Vec<_> = TYPES.iter().map(|known| known.names[0]).collect();
            let message = format!("`{}` is no type of records", self.node_id);
            return Err(Failure::usage(message).help(format!("the types are {}", types.join(", "))));
        };
        let command = match (&self.name, named.one) {
            (None, _) => named.list.to_vec(),
            (Some(name), Some(one)) => [one, &[name.as_str()]].concat(),
            (Some(_), None) => {
                let list = named.list.join(" ");
                let message = format!("{} are shown together only", named.names[0]);
                return Err(Failure::usage(message).help(format!("`navarch {list}` lists them")));
            }
        };
        Ok(Some(command))
    }

    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        show(&self.node_id, invocation).await
    }
}

/// Prints one node.
pub(crate) async fn show(id: &str, invocation: &mut Invocation) -> Result<(), Failure> {
    let node = fetch(invocation, id).await?;
    invocation.printer.one(&node)
}

/// Reads one node.
pub(crate) async fn fetch(invocation: &Invocation, id: &str) -> Result<api::NodeInfo, Failure> {
    let request = api::GetNodeRequest { node_id: id.to_owned() };
    let answer = invocation.call::<GetNode>(&format!("read node {id}"), request).await?;
    answer
        .node
        .ok_or_else(|| Failure::refused(format!("cannot read node {id}: the answer holds no node")))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Without it a habit of kubectl would read a node of that name, or a mistyped type show something else.
    #[test]
    fn types_stand_for_their_commands() {
        let read = |node_id: &str, name: Option<&str>| {
            let arguments =
                GetArguments { node_id: node_id.to_owned(), name: name.map(str::to_owned) };
            let line = arguments.command_line().map_err(|failure| failure.to_string());
            line.map(|line| line.map(|words| words.join(" ")))
        };
        assert_eq!(read("n-1", None), Ok(None));
        assert_eq!(read("nodes", None), Ok(Some("list".to_owned())));
        assert_eq!(read("node", Some("n-1")), Ok(Some("node get n-1".to_owned())));
        assert_eq!(read("pool", Some("training")), Ok(Some("pool get training".to_owned())));
        assert!(read("pods", Some("x")).unwrap_err().contains("`pods`"));
        assert!(read("replicas", Some("r1")).is_err());
    }
}
