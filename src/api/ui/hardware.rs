//! The losses by node, GPU and rack, a node's own record, and the form that reports its fault.

use maud::{Html, html};
use navarch_analysis::{incident_text as text, node_record};
use navarch_fleet::{Node, RepairAction};
use navarch_proto::api::{GetReliabilityResponse, HardwareRow};

use super::{
    form::action_form,
    format::{in_query, node_url, untrusted},
    page::PageContext,
};
use crate::sentences::capitalized;

const MAX_ROWS: usize = 100;

/// Renders the report's rows of nodes, GPUs or racks.
pub(super) fn table(report: &GetReliabilityResponse) -> Html {
    let (by, rows) = (report.by.as_str(), &report.hardware);
    let what = if by == "gpu" { "GPU" } else { by };
    // Only a node can be a suspect.
    let labels = &text::HARDWARE_LABELS[..text::HARDWARE_LABELS.len() - usize::from(by != "node")];
    let name = |row: &HardwareRow| {
        let name = untrusted(&text::hardware_name(row));
        html! {
            @if by == "rack" { (name) }
            @else { a href={ "/ui/incidents?subject=" (in_query(&row.name)) } { (name) } }
        }
    };
    html! {
        section class="card" id="rows" {
            header { h2 { "Failures by " (what) } span { "the greatest loss first" } }
            @if rows.is_empty() { p class="more soft" { "None in this period." } } @else { table class="totals" {
                thead { tr { th scope="col" { (capitalized(what)) } @for label in labels { th scope="col" { (label) } } } }
                tbody { @for row in rows.iter().take(MAX_ROWS) { tr {
                    th scope="row" class="full" { (name(row)) }
                    @for (label, value) in labels.iter().zip(text::hardware_cells(row)) {
                        td class="half" data-l=(label) { (untrusted(if value.is_empty() { "-" } else { &value })) }
                    }
                } } }
            } }
            @if rows.len() > MAX_ROWS { p class="more soft" {
                code { "navarch reliability --by " (by) } " lists " (rows.len() - MAX_ROWS) " more rows."
            } }
        }
    }
}

/// Renders a node's failures of the last 30 days.
pub(super) fn record(ctx: &PageContext, node: &Node) -> Html {
    let row = node_record(&ctx.fleet, node, ctx.now);
    let facts = text::HARDWARE_LABELS.into_iter().zip(text::hardware_cells(&row));
    html! {
        section class="card" id="record" data-live hidden[row.incidents == 0 && row.suspect.is_empty()] {
            header { h2 { "Failures" } span { "in the last 30 days" } }
            dl class="facts" {
                @for (label, value) in facts.filter(|(_, value)| !value.is_empty()) { dt { (label) } dd { (untrusted(&value)) } }
                @if row.suspect.is_empty() { dt { "Suspect" } dd { "no" } }
            }
            p class="more" { a href="/ui/reliability?by=node" { "All nodes" } }
        }
    }
}

/// Renders the form that reports a fault of the node.
pub(super) fn report_form(ctx: &PageContext, node: &Node) -> Html {
    let fields = html! {
        label { "Report a fault that the agent cannot see" input name="reason" required maxlength="240" autocomplete="off" placeholder="What is wrong, for the ticket"; }
        label { "GPU" select name="gpu" {
            option value="" { "Not known" }
            @for gpu in node.inventory().gpus { option value=(gpu.index) { (gpu.index) } }
        } }
        label { "The repair that it needs" select name="needs" {
            option value="" { "Not known" }
            @for action in RepairAction::ALL { option { (action.name()) } }
        } }
        label class="check" { input type="checkbox" name="sure" value="yes" required; " Yes; in mode repair, the node is then drained and may be replaced" }
        div class="buttons" { button name="do" value="report" { "Report the fault" } }
    };
    html! {
        section class="card acts" id="report" {
            (action_form(ctx, "report-fault", &node_url(node.id.as_str()), &fields))
        }
    }
}
