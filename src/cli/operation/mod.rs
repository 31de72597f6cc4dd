//! `navarch operation`, and the commands that start drains and repairs.

pub(crate) mod drain;
pub(crate) mod maintenance;
pub(crate) mod repair;
pub(crate) mod rows;
pub(crate) mod suspension;

use clap::{Args, Subcommand};
use navarch_client::rpc::{CancelOperation, GetOperation, ListOperations, RetryOperation};
use navarch_proto::api;
use navarch_util::one_line;

use super::{
    failure::Failure,
    invocation::Invocation,
    output::{Record as _, message_value},
};

/// Maximum number of operations per request.
const PAGE_SIZE: u32 = 1_000;

/// `navarch operation ...`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum OperationCommand {
    /// List operations, newest first
    List(ListArguments),
    /// Show an operation and its steps
    Get {
        /// Operation ID, such as op-17
        operation_id: String,
    },
    /// Cancel an operation; if Navarch started it, the node is put into maintenance, which suspends
    /// automatic repairs
    Cancel {
        /// Operation ID, such as op-17
        operation_id: String,
        /// Reason to record in the event log
        #[arg(long, default_value = "")]
        reason: String,
    },
    /// Immediately retry a step that could not run, or start a failed operation again
    Retry {
        /// Operation ID, such as op-17
        operation_id: String,
    },
}

/// `navarch operation list`
#[derive(Clone, Debug, Args)]
pub(crate) struct ListArguments {
    /// Only list operations in this pool
    #[arg(long)]
    pool: Option<String>,
    /// Only list operations on this node
    #[arg(long)]
    node: Option<String>,
    /// Include finished operations
    #[arg(long)]
    all: bool,
}

impl OperationCommand {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        match self {
            Self::List(arguments) => list(arguments, invocation).await,
            Self::Get { operation_id } => {
                let what = format!("read operation {operation_id}");
                let request = api::GetOperationRequest { operation_id };
                let answer = invocation.call::<GetOperation>(&what, request).await?;
                invocation.printer.one(&present(answer.operation, &what)?)
            }
            Self::Cancel { operation_id, reason } => cancel(operation_id, reason, invocation).await,
            Self::Retry { operation_id } => {
                let what = format!("retry operation {operation_id}");
                let request = api::RetryOperationRequest { operation_id };
                let answer = invocation.call::<RetryOperation>(&what, request).await?;
                let operation = present(answer.operation, &what)?;
                let api::OperationInfo { id, node_id, message, .. } = &operation;
                print(
                    &format!("operation {id} on node {node_id}: {message}"),
                    &operation,
                    invocation,
                )
            }
        }
    }
}

async fn list(arguments: ListArguments, invocation: &mut Invocation) -> Result<(), Failure> {
    let client = invocation.client()?;
    let mut request = api::ListOperationsRequest {
        pool: arguments.pool.unwrap_or_default(),
        node_id: crate::node::resolve::one(&arguments.node.unwrap_or_default(), invocation).await?,
        all: arguments.all,
        page_size: PAGE_SIZE,
        page_token: String::new(),
    };
    let mut operations = Vec::new();
    loop {
        let answer = invocation
            .call_on::<ListOperations>(&client, "list the operations", request.clone())
            .await?;
        operations.extend(answer.operations);
        if answer.next_page_token.is_empty() {
            break;
        }
        request.page_token = answer.next_page_token;
    }
    let empty = if request.all {
        "no operations"
    } else {
        "no current operations; --all lists finished ones"
    };
    invocation.printer.list(&operations, empty)
}

async fn cancel(id: String, reason: String, invocation: &mut Invocation) -> Result<(), Failure> {
    let what = format!("cancel operation {id}");
    let request = api::CancelOperationRequest { operation_id: id, reason };
    let answer = invocation.call::<CancelOperation>(&what, request).await?;
    let operation = present(answer.operation, &what)?;
    let api::OperationInfo { id, node_id, cause, message, .. } = &operation;
    let text = match cause.as_str() {
        "operator" | "check" => format!("operation {id} on node {node_id} is canceled: {message}"),
        "planned" => {
            format!("operation {id} is canceled, and its rollout skips node {node_id}: {message}")
        }
        "scale-down" => format!(
            "operation {id} is canceled, and node {node_id} is in maintenance: {message}; if the \
             pool is still above its target, it removes another machine if it can; `navarch pool \
             scale` raises the target"
        ),
        _ => format!(
            "operation {id} is canceled, and node {node_id} is in maintenance: {message}; \
             `navarch uncordon {node_id}` lets Navarch start again, and with --clear-faults returns \
             it to service"
        ),
    };
    print(&text, &operation, invocation)
}

fn present(
    operation: Option<api::OperationInfo>,
    what: &str,
) -> Result<api::OperationInfo, Failure> {
    operation.ok_or_else(|| {
        Failure::refused(format!("the response to the request to {what} contains no operation"))
    })
}

fn print(
    text: &str,
    operation: &api::OperationInfo,
    invocation: &mut Invocation,
) -> Result<(), Failure> {
    let value = message_value(api::OperationInfo::MESSAGE, operation)?;
    invocation.printer.result(&one_line(text), &operation.id, &value)
}
