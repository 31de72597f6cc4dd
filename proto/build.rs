//! Compiles the `.proto` files in pure Rust, so that a fresh machine needs no protoc.

mod build_levels;

use std::{
    env,
    error::Error,
    fs,
    path::{Path, PathBuf},
};

use prost::Message as _;
// The workspace's Cargo.toml explains this dependency.
use regex as _;

const FILES: [&str; 20] = [
    "navarch/control_plane.proto",
    "navarch/fabric.proto",
    "navarch/incident.proto",
    "navarch/operator.proto",
    "navarch/replica.proto",
    "navarch/rollout.proto",
    "navarch/fleet/v1/spec.proto",
    "navarch/fleet/v1/demand.proto",
    "navarch/fleet/v1/fabric.proto",
    "navarch/fleet/v1/incident.proto",
    "navarch/fleet/v1/lifecycle.proto",
    "navarch/fleet/v1/claim.proto",
    "navarch/fleet/v1/machine.proto",
    "navarch/fleet/v1/rollout.proto",
    "navarch/fleet/v1/proposal.proto",
    "navarch/fleet/v1/outcome.proto",
    "navarch/fleet/v1/snapshot.proto",
    "navarch/peer/v1/peer.proto",
    "navarch/peer/v1/raft.proto",
    "navarch/peer/v1/relayed_call.proto",
];

fn main() -> Result<(), Box<dyn Error>> {
    for file in FILES {
        println!("cargo::rerun-if-changed={file}");
    }
    let out = PathBuf::from(env::var("OUT_DIR")?);
    let mut compiler = protox::Compiler::new(["."])?;
    compiler.include_source_info(true).include_imports(true).open_files(FILES)?;
    fs::write(out.join("levels.rs"), build_levels::generate(&compiler.descriptor_pool())?)?;
    let mut descriptors = compiler.file_descriptor_set();
    build_levels::remove_options(&mut descriptors);
    let mut served = descriptors.clone();
    // Source locations are kept only for comments, which gRPC reflection serves. The locations of
    // all other tokens would use 8 MB of memory on each replica.
    for source in served.file.iter_mut().filter_map(|file| file.source_code_info.as_mut()) {
        source.location.retain(|at| {
            at.leading_comments.is_some()
                || at.trailing_comments.is_some()
                || !at.leading_detached_comments.is_empty()
        });
    }
    fs::write(out.join("descriptors.bin"), served.encode_to_vec())?;
    tonic_prost_build::configure()
        .bytes(".navarch.fleet.v1")
        .bytes(".navarch.peer.v1")
        // The fleet state must encode to identical bytes on every replica, which requires sorted
        // maps.
        .btree_map(".navarch.fleet.v1")
        .btree_map(".navarch.NodeMetadata")
        .btree_map(".navarch.NodeCommand")
        .btree_map(".navarch.MachineChecks")
        .btree_map(".navarch.MachineExpectations")
        .btree_map(".navarch.ReportHealthRequest.machine_facts")
        .btree_map(".navarch.NodeInfo.machine_facts")
        // A retried API request is recognized by its ID and its hash, so identical requests must
        // encode to identical bytes.
        .btree_map(".navarch.IssueCommandRequest")
        .btree_map(".navarch.ApplyFleetRequest")
        .btree_map(".navarch.StartRolloutRequest")
        .btree_map(".navarch.GetCostsResponse")
        // Library users rely on `Eq` and `Hash`, which prost omits for messages with maps or
        // repeated messages.
        .type_attribute(".navarch.ApplyFleetRequest", "#[derive(Eq, Hash)]")
        .type_attribute(".navarch.ApplyFleetResponse", "#[derive(Eq, Hash)]")
        .type_attribute(".navarch.OverrideBreakerResponse", "#[derive(Eq, Hash)]")
        .type_attribute(".navarch.OperationInfo", "#[derive(Eq, Hash)]")
        .message_attribute(".navarch.fleet.v1.AdvanceOperation", "#[derive(Eq, Hash)]")
        .type_attribute(".navarch.fleet.v1.TerminateInstance", "#[derive(Eq, Hash)]")
        .type_attribute(".navarch.fleet.v1.PoolDemand", "#[derive(Eq, Hash)]")
        .type_attribute(".navarch.fleet.v1.PoolProvider", "#[derive(Eq, Hash)]")
        .type_attribute(".navarch.fleet.v1.ProviderSpec", "#[derive(Eq, Hash)]")
        .type_attribute(".navarch.fleet.v1.NodeShape", "#[derive(Eq)]")
        .type_attribute(".navarch.fleet.v1.RolloutSpec", "#[derive(Eq)]")
        .type_attribute(".navarch.fleet.v1.TrackRecord", "#[derive(Eq)]")
        .type_attribute(".navarch.ScalePoolResponse", "#[derive(Eq, Hash)]")
        .compile_fds(descriptors)?;
    add_attachment(&out.join("navarch.fleet.v1.rs"))?;
    add_default_method_bodies(&out.join("navarch.rs"))
}

/// Adds a field to `Settings` that is not part of the schema. `navarch_config::ExtraConfig` explains
/// its use. Protobuf reserves the number, so no `.proto` file can use it.
fn add_attachment(file: &Path) -> Result<(), Box<dyn Error>> {
    const FIELD: &str = r#"
        #[doc(hidden)]
        #[prost(message, optional, tag = "19000")]
        pub attachment: Option<crate::Attachment>,"#;
    let code = fs::read_to_string(file)?;
    let (before, after) = code.split_once("pub struct Settings {").ok_or("no Settings")?;
    Ok(fs::write(file, format!("{before}pub struct Settings {{{FIELD}{after}"))?)
}

/// Gives each service trait method a default body that returns `UNIMPLEMENTED`, so that adding a
/// method breaks no implementer. Tonic's `generate_default_stubs` would remove the associated
/// stream types.
fn add_default_method_bodies(file: &Path) -> Result<(), Box<dyn Error>> {
    const METHOD: &str = "async fn ";
    let code = fs::read_to_string(file)?;
    let mut parts = code.split(METHOD);
    let mut changed = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        changed.push_str(METHOD);
        // Only trait methods get a default body. Their signatures end with a semicolon.
        match part.find([';', '{']).map(|at| part.split_at(at)) {
            Some((signature, rest)) if rest.starts_with(';') => {
                changed.push_str(signature);
                changed.push_str(" { Err(tonic::Status::unimplemented(\"\")) }");
                changed.push_str(&rest[1..]);
            }
            _ => changed.push_str(part),
        }
    }
    Ok(fs::write(file, changed)?)
}
