//! `navarch support-bundle`: saves what the replicas know, for a report of a bug in Navarch.

use std::{
    collections::BTreeSet,
    io,
    path::{Path, PathBuf},
};

use clap::Args;
use navarch_client::{CallOptions, Client, rpc::GetSupportData};
use navarch_proto::{
    api::{GetSupportDataRequest, GetSupportDataResponse, ListReplicasResponse},
    timestamp::from_unix_ms,
};
use navarch_store::backup::{FileError, PartialFile};
use navarch_util::{counted, escape_unprintable};
use serde_json::{Map, Value, json};

use crate::{failure::Failure, invocation::Invocation};

/// `navarch support-bundle`
#[derive(Clone, Debug, Args)]
pub(crate) struct SupportBundleArguments {
    /// Path of the JSON file to create [default: navarch-support-TIME.json]
    file: Option<PathBuf>,
}

impl SupportBundleArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        // Invalid addresses are rejected here, so that none is copied into the file.
        invocation.client()?;
        let now = from_unix_ms(invocation.clock.wall_ms() / 1_000 * 1_000).to_string();
        let default = || format!("navarch-support-{}.json", now.replace(['-', ':'], "")).into();
        let path = self.file.unwrap_or_else(default);
        let (replicas, missing) = collect(invocation).await?;
        let count = counted(replicas.len(), "replica");
        let bundle = json!({
            "created_at": now,
            "client_version": env!("CARGO_PKG_VERSION"),
            "missing": missing,
            "replicas": replicas,
        });
        let file = path.display().to_string();
        write(&path, &bundle).map_err(|error| {
            match error.source.kind() {
                io::ErrorKind::AlreadyExists => Failure::refused(format!("{file} exists already")),
                _ => Failure::refused(format!("cannot write {file}: {}", error.source)),
            }
            .help("name a new file in a directory that you can write to")
        })?;
        for what in &missing {
            invocation.printer.warn(&format!("missing from the bundle: {what}"));
        }
        let text = format!(
            "saved the data of {count} to {file}; secrets are removed, but names and addresses are \
             not, so read it before you share it"
        );
        invocation.printer.result(&text, &file, &json!({"file": file, "missing": missing}))
    }
}

/// Returns the data of each replica by its address, and what is missing. Fails if none responds.
async fn collect(invocation: &Invocation) -> Result<(Map<String, Value>, Vec<String>), Failure> {
    let addresses = &invocation.settings.endpoints;
    let calls = addresses.iter().map(|address| fetch(address, invocation));
    let (mut replicas, mut missing) = (Map::new(), Vec::new());
    let (mut groups, mut failure) = (Vec::new(), None);
    for (address, response) in addresses.iter().zip(futures::future::join_all(calls).await) {
        match response {
            Ok(response) => {
                let data = serde_json::from_str(&response.json);
                replicas.insert(address.clone(), data.unwrap_or(Value::String(response.json)));
                missing.extend(response.missing.iter().map(|what| format!("{address}: {what}")));
                groups.extend(response.group);
            }
            Err(error) => {
                missing.push(format!("{address}: {error}"));
                failure = Some(error);
            }
        }
    }
    missing.extend(absent_members(&groups));
    failure.filter(|_| replicas.is_empty()).map_or(Ok((replicas, missing)), Err)
}

async fn fetch(address: &str, invocation: &Invocation) -> Result<GetSupportDataResponse, Failure> {
    let client = Client::new(&[address.to_owned()], invocation.client_options())
        .map_err(|error| Failure::usage(error.to_string()))?;
    let options = CallOptions { stale: true, tries: 3, ..invocation.call_options() };
    let answer = client.call::<GetSupportData>(GetSupportDataRequest {}, &options).await;
    Ok(answer.map_err(|error| Failure::from_call("read the support data", &error))?.message)
}

/// Describes the members of the group that are not among those that have responded.
fn absent_members(groups: &[ListReplicasResponse]) -> BTreeSet<String> {
    let members = groups.iter().flat_map(|group| &group.replicas);
    let absent = members.filter(|one| groups.iter().all(|group| group.answered_by != one.id));
    let absent = absent.map(|one| {
        format!("replica {}: it did not respond, or --server does not name it", one.name)
    });
    let has_leader =
        groups.iter().any(|one| one.leader_id != 0 && one.leader_id == one.answered_by);
    let leader = "the controllers' reports and current heartbeats: no leader has responded, so the \
                  other data may be outdated too";
    absent.chain((!has_leader).then(|| leader.to_owned())).collect()
}

fn write(path: &Path, bundle: &Value) -> Result<(), FileError> {
    let temporary = path.with_extension(format!("{}.partial", std::process::id()));
    let mut file = PartialFile::create(temporary, 0o600)?;
    file.write(escape_unprintable(&format!("{bundle:#}\n")).as_bytes())?;
    file.link(path)
}
