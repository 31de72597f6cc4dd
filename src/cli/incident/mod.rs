//! `navarch incident` and `navarch reliability`.

mod hardware_rows;
pub(crate) mod reliability;
mod rows;

use clap::{ArgGroup, Args, Subcommand, builder::PossibleValuesParser};
use navarch_api::ticket::Ticket;
use navarch_client::rpc::{AnnotateIncident, GetIncident, ListIncidents};
use navarch_fleet::IncidentClass;
use navarch_proto::{api, timestamp::from_unix_ms};
use prost_types::Timestamp;

use super::{
    failure::Failure,
    invocation::Invocation,
    node::resolve,
    output::{Format, Record as _, message_value},
    time::Time,
};

/// The number of incidents that a table shows by default.
const TABLE_ROWS: u32 = 100;

/// `navarch incident ...`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum IncidentCommand {
    /// List incidents, newest first
    List(ListArguments),
    /// Show an incident with its faults, repairs, jobs and cost
    Get {
        /// Incident ID, such as inc-17
        incident_id: String,
    },
    /// Print a ticket for the vendor, without the names of users and jobs; -o json prints its fields
    Export {
        /// Incident ID, such as inc-17
        incident_id: String,
    },
    /// Set an incident's ticket number, or add a note
    #[command(group(ArgGroup::new("change").required(true).multiple(true)))]
    Annotate {
        /// Incident ID, such as inc-17
        incident_id: String,
        /// Ticket number at the vendor; an empty value removes it
        #[arg(long, group = "change")]
        ticket: Option<String>,
        /// Note to add, of at most 1,024 bytes
        #[arg(long, group = "change")]
        note: Option<String>,
    },
}

/// `navarch incident list`
#[derive(Clone, Debug, Args)]
pub(crate) struct ListArguments {
    /// Only list incidents that have not ended
    #[arg(long)]
    open: bool,
    /// Only list incidents in this pool
    #[arg(long)]
    pool: Option<String>,
    /// Only list incidents of the node with this ID or host name
    #[arg(long)]
    node: Option<String>,
    /// Only list incidents of the GPU with this UUID or serial number
    #[arg(long, conflicts_with = "node")]
    gpu: Option<String>,
    /// Only list incidents at this provider
    #[arg(long)]
    provider: Option<String>,
    /// Only list incidents of this class
    #[arg(long, value_parser = classes())]
    class: Option<String>,
    /// Only list incidents with this fault, such as xid-79
    #[arg(long, value_parser = crate::typed::fault)]
    fault: Option<String>,
    /// Only list incidents that had not ended at this time, such as `7d` or `2026-12-01`
    #[arg(long, value_name = "TIME")]
    since: Option<Time>,
    /// Only list incidents that began before this time
    #[arg(long, value_name = "TIME")]
    until: Option<Time>,
    /// Maximum number of incidents, or 0 for all [default: 100 in a table, and otherwise all]
    #[arg(long)]
    limit: Option<u32>,
}

fn classes() -> PossibleValuesParser {
    PossibleValuesParser::new(IncidentClass::ALL.iter().rev().map(|one| one.name()))
}

fn timestamp(time: Option<Time>, invocation: &Invocation) -> Option<Timestamp> {
    time.map(|time| from_unix_ms(time.unix_ms(invocation.clock.wall_ms())))
}

impl IncidentCommand {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        match self {
            Self::List(arguments) => arguments.run(invocation).await,
            Self::Get { incident_id } => {
                let incident = read(incident_id, invocation).await?;
                invocation.printer.one(&incident)
            }
            Self::Export { incident_id } => {
                let incident = read(incident_id, invocation).await?;
                let mut found = Vec::new();
                for search in Ticket::searches(&incident) {
                    let page = invocation.call::<ListIncidents>("list earlier incidents", search);
                    found.extend(page.await?.incidents);
                }
                let (id, ticket) = (incident.id.clone(), Ticket::new(incident, found));
                invocation.printer.result(&ticket.text(), &id, &ticket.value())
            }
            Self::Annotate { incident_id, ticket, note } => {
                let (what, note) =
                    (format!("annotate incident {incident_id}"), note.unwrap_or_default());
                let request = api::AnnotateIncidentRequest { incident_id, ticket, note };
                let answer = invocation.call::<AnnotateIncident>(&what, request).await?;
                let incident = answer.incident.unwrap_or_default();
                let value = message_value(api::Incident::MESSAGE, &incident)?;
                let text = format!("incident {} is annotated", incident.id);
                invocation.printer.result(&text, &incident.id, &value)
            }
        }
    }
}

async fn read(incident_id: String, invocation: &Invocation) -> Result<api::Incident, Failure> {
    let what = format!("read incident {incident_id}");
    let answer = invocation.call::<GetIncident>(&what, api::GetIncidentRequest { incident_id });
    answer.await?.incident.ok_or_else(|| {
        Failure::refused(format!("the response to the request to {what} contains no incident"))
    })
}

impl ListArguments {
    async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let node = resolve::one(&self.node.unwrap_or_default(), invocation).await?;
        let is_table = matches!(invocation.printer.format(), Format::Table | Format::Wide);
        let limit = self.limit.or(is_table.then_some(TABLE_ROWS)).filter(|limit| *limit > 0);
        let mut request = api::ListIncidentsRequest {
            pool: self.pool.unwrap_or_default(),
            subject: self.gpu.unwrap_or(node),
            provider: self.provider.unwrap_or_default(),
            class: self.class.unwrap_or_default(),
            fault: self.fault.unwrap_or_default(),
            only_open: self.open,
            since: timestamp(self.since, invocation),
            until: timestamp(self.until, invocation),
            page_size: limit.unwrap_or(u32::MAX),
            page_token: String::new(),
        };
        let (client, mut incidents) = (invocation.client()?, Vec::new());
        loop {
            let what = "list the incidents";
            let page = invocation.call_on::<ListIncidents>(&client, what, request.clone()).await?;
            let count = u32::try_from(page.incidents.len()).unwrap_or(u32::MAX);
            incidents.extend(page.incidents);
            request.page_size = request.page_size.saturating_sub(count);
            request.page_token = page.next_page_token;
            if request.page_token.is_empty() || request.page_size == 0 {
                break;
            }
        }
        invocation.printer.list(&incidents, "no incidents match")?;
        if !request.page_token.is_empty() {
            invocation.printer.note("there are older incidents; --limit 0 lists all");
        }
        Ok(())
    }
}
