//! The responses of the HTTP provider protocol.

use serde::Deserialize;
use serde_json::Value;

use crate::{Machine, MachineLocation, call_kind::quote};

/// A machine with its network topology location. A location that is not a string is ignored, so
/// that it does not make the whole entry invalid.
#[derive(Deserialize)]
pub(super) struct Entry {
    #[serde(flatten)]
    pub(super) machine: Machine,
    #[serde(default)]
    topology: Value,
    #[serde(default)]
    nvlink_domain: Value,
}

impl Entry {
    pub(super) fn location(&self) -> MachineLocation {
        let [path, nvlink_domain] =
            [&self.topology, &self.nvlink_domain].map(|value| value.as_str().unwrap_or_default());
        MachineLocation::new(&self.machine.id, path.split('/'), nvlink_domain)
    }
}

/// An entry in a machine listing.
#[derive(Deserialize)]
#[serde(untagged)]
pub(super) enum Listed {
    Machine(Box<Entry>),
    /// An entry that violates the protocol, such as a machine in a cloud-specific state.
    Odd(Value),
}

#[derive(Deserialize)]
pub(super) struct Page {
    pub(super) instances: Vec<Listed>,
    #[serde(default)]
    pub(super) next_page_token: Option<String>,
}

pub(super) fn log_malformed(machine: &Value) {
    let field = |name: &str| machine.get(name).map(|value| quote(value.to_string().as_bytes()));
    let (id, state) = (field("id"), field("state"));
    tracing::warn!(?id, ?state, "ignoring a listed machine that does not conform to the protocol");
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use navarch_fuzz::Target;
    use navarch_outbound::Reply;
    use reqwest::StatusCode;

    use super::*;
    use crate::{InstanceType, call_kind::Kind, http::provider::check_id};

    const WORDS: [&str; 12] = [
        "instances",
        "next_page_token",
        "id",
        "state",
        "running",
        "price_per_hour",
        "labels",
        "created_at",
        "2026-11-27T10:00:00Z",
        "error",
        "code",
        "insufficient_capacity",
    ];

    #[test]
    fn fuzz_provider_responses_yield_bounded_errors_without_panic() {
        let machine = r#"{"id":"m-1","idempotency_key":"i1","state":"running","region":"eu","zone":"eu-1",
            "instance_type":"h100","price_per_hour":2.5,"labels":{"pool":"a"},"created_at":"2026-11-27T10:00:00Z"}"#;
        let page = format!(r#"{{"instances":[{machine}],"next_page_token":"x"}}"#);
        let target = Target::text("provider-answer", &WORDS).seed(machine).seed(page);
        let error = r#"{"error":{"code":"insufficient_capacity","message":"no h100 in eu"}}"#;
        let types = r#"[{"name":"h100","gpu_count":8,"price_per_hour":2.5,"regions":["eu"],"available":true}]"#;
        target.seed(error).seed(types).check(|body| {
            for status in [200, 302, 409, 429, 503] {
                let reply = Reply {
                    status: StatusCode::from_u16(status).unwrap(),
                    retry_after: Some(Duration::from_secs(1)),
                    location: Some(String::from_utf8_lossy(body).into_owned()),
                    date_ms: None,
                    body: body.to_vec(),
                };
                let error_text = Kind::Change.refused(&reply).to_string();
                assert!(
                    error_text.len() < 4_000 && !error_text.chars().any(char::is_control),
                    "{error_text:?}"
                );
                let _ = Kind::Read.decode::<Page>(&reply);
                let _ = Kind::Read.decode::<Vec<InstanceType>>(&reply);
                if let Ok(entry) = Kind::Change.decode::<Entry>(&reply) {
                    let _ = (check_id(&entry.machine, Kind::Change), entry.location());
                }
            }
        });
    }
}
