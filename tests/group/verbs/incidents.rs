//! Reads and annotates the incident that the `fleet` commands left behind.

use serde_json::json;

use super::cli::{Cli, text};

pub(super) async fn run(cli: &Cli<'_>) {
    let replaced =
        json!({"pool": "a", "resolution": "replaced", "repairs": [{"action": "replace"}]});
    let found = cli.shows("incident list --class hardware --since 1h", json!([replaced])).await;
    let (id, node) = (text(&found, "/0/id"), text(&found, "/0/node_id"));
    let get = format!("incident get {id}");
    cli.shows(&get, json!({"provider": "cloud", "faults": [{"xid": 79}]})).await;
    cli.shows(&format!("gpu history {node}"), json!([{"kind": "GPU_INCIDENT_KIND_UNHEALTHY"}]))
        .await;
    let line = format!("incident annotate {id} --ticket RMA-7 --note reseated");
    cli.causes(&line, &get, json!({"ticket": "RMA-7", "notes": [{"text": "reseated"}]})).await;
    let ticket = json!({"ticket": "RMA-7", "category": "hardware", "faults": [{"xid": 79}]});
    cli.shows(&format!("incident export {id}"), ticket).await;
    cli.shows("reliability --by fault", json!({"rows": [{"name": "xid-79", "faults": 1}]})).await;
}
