//! Checks the structure of the workspace and the dependencies between its crates.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
    process::Command,
};

use navarch_testing::workspace_path;
use serde::Deserialize;

/// The crates that each crate may depend on, without the `navarch-` prefix. Every crate above
/// `fleet` may also use [`BASE`]. `cli`, `chaos` and the `navarch` facade may use any crate.
const ALLOWED: &[(&str, &[&str])] = &[
    ("agent", &["client", "nvml-fabric", "outbound", "agent-protocol"]),
    (
        "api",
        &[
            "cluster",
            "config",
            "connect",
            "health",
            "identity",
            "notify",
            "outbound",
            "provider",
            "agent-protocol",
            "rollout",
            "scaling",
            "store",
            "topology",
        ],
    ),
    (
        "bench",
        &[
            "agent",
            "api",
            "client",
            "cluster",
            "controllers",
            "health",
            "notify",
            "provider",
            "scaling",
            "scheduler",
            "store",
        ],
    ),
    ("client", &[]),
    ("config", &["agent-protocol"]),
    ("connect", &[]),
    (
        "controllers",
        &[
            "config",
            "health",
            "notify",
            "provider",
            "agent-protocol",
            "rollout",
            "scaling",
            "scheduler",
            "store",
        ],
    ),
    ("fake-cloud", &["client", "provider", "agent-protocol"]),
    ("health", &["config", "agent-protocol"]),
    ("identity", &["config", "outbound"]),
    ("notify", &["config", "outbound", "scheduler"]),
    ("provider", &["config", "outbound", "agent-protocol"]),
    ("rollout", &["config", "provider"]),
    ("scaling", &["config", "outbound", "provider", "store"]),
    (
        "server",
        &[
            "api",
            "cluster",
            "config",
            "connect",
            "controllers",
            "fake-cloud",
            "health",
            "identity",
            "notify",
            "provider",
            "scaling",
            "scheduler",
            "store",
        ],
    ),
    (
        "sim",
        &[
            "api",
            "client",
            "cluster",
            "config",
            "controllers",
            "fake-cloud",
            "health",
            "notify",
            "provider",
            "agent-protocol",
            "scaling",
            "scheduler",
            "store",
        ],
    ),
    ("store", &["cluster", "config"]),
    ("topology", &[]),
];
const BASE: [&str; 4] = ["analysis", "fleet", "host", "proto"];

/// For each low-level crate that may not use all of [`BASE`], the complete list of allowed
/// dependencies. Every crate may use `util`.
const ALLOWED_AT_THE_BOTTOM: &[(&str, &[&str])] = &[
    ("agent-protocol", &["proto"]),
    ("analysis", &["agent-protocol", "fleet", "proto"]),
    ("cluster", &["host", "proto"]),
    ("fleet", &["agent-protocol", "proto"]),
    ("fuzz", &["host"]),
    ("host", &[]),
    ("nvml-fabric", &[]),
    ("outbound", &["host"]),
    ("proto", &[]),
    ("reboot", &[]),
    ("scheduler", &["host", "outbound", "proto"]),
    ("testing", &["proto"]),
    ("util", &[]),
];

/// Libraries that only some crates may use, so that their types do not spread.
const LIBRARY_USERS: &[(&str, &[&str])] = &[
    ("openraft", &["cluster"]),
    ("sled", &["cluster"]),
    ("cel", &["health"]),
    ("kube", &["scheduler"]),
    ("k8s-openapi", &["scheduler"]),
    ("nvml-wrapper", &["agent", "nvml-fabric"]),
    (
        "reqwest",
        &["agent", "chaos", "identity", "notify", "outbound", "provider", "scaling", "scheduler"],
    ),
];

#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Package>,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    dependencies: Vec<Dependency>,
    features: BTreeMap<String, Vec<String>>,
}

#[derive(Deserialize)]
struct Dependency {
    name: String,
    /// `dev`, `build`, or `None` for a normal dependency.
    kind: Option<String>,
    features: Vec<String>,
}

impl Package {
    fn short_name(&self) -> &str {
        self.name.trim_prefix("navarch-")
    }

    fn normal_dependencies(&self) -> impl Iterator<Item = &str> {
        let normal = self.dependencies.iter().filter(|dependency| dependency.kind.is_none());
        normal.map(|dependency| dependency.name.as_str())
    }
}

fn cargo(arguments: &[&str]) -> String {
    let output = Command::new(env!("CARGO"))
        .args(arguments)
        .arg("--offline")
        .current_dir(workspace_path(""))
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn packages() -> Vec<Package> {
    let metadata = cargo(&["metadata", "--no-deps", "--format-version=1"]);
    let metadata: Metadata = serde_json::from_str(&metadata).unwrap();
    metadata.packages.into_iter().filter(|package| package.name.starts_with("navarch")).collect()
}

fn package(short_name: &str) -> Package {
    packages().into_iter().find(|package| package.short_name() == short_name).unwrap()
}

/// Returns the path and the text of every file that has one of `extensions`, except those that
/// were recorded from a release.
pub(crate) fn files(extensions: &[&str]) -> Vec<(String, String)> {
    let mut files = Vec::new();
    collect(&workspace_path(""), extensions, &mut files);
    assert!(files.len() > 20, "found only {} files", files.len());
    files
}

fn collect(folder: &Path, extensions: &[&str], files: &mut Vec<(String, String)>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let name = path.strip_prefix(workspace_path("")).unwrap().to_str().unwrap().to_owned();
        if !path.is_dir() {
            if path.extension().is_some_and(|found| extensions.iter().any(|one| found == *one)) {
                files.push((name, fs::read_to_string(&path).unwrap()));
            }
        } else if name != "target" && !name.starts_with('.') && !path.join("commit.txt").exists() {
            collect(&path, extensions, files);
        }
    }
}

#[test]
fn every_folder_of_src_is_a_crate() {
    for (name, _) in files(&["rs"]) {
        if let Some((folder, _)) = name.strip_prefix("src/").and_then(|rest| rest.split_once('/')) {
            let manifest = workspace_path(format!("src/{folder}/Cargo.toml"));
            assert!(manifest.exists(), "src/{folder} is not a crate");
        }
    }
}

#[test]
fn crates_depend_only_on_allowed_crates() {
    for package in packages() {
        let name = package.short_name();
        let find = |table: &[(&str, &'static [&'static str])]| {
            table.iter().find(|(from, _)| *from == name).map(|(_, to)| to.to_vec())
        };
        let allowed = match (find(ALLOWED), find(ALLOWED_AT_THE_BOTTOM)) {
            (Some(allowed), _) => [&allowed[..], &BASE].concat(),
            (_, Some(allowed)) => allowed,
            _ if ["cli", "chaos", "navarch"].contains(&name) => continue,
            _ => panic!("add {name} to the table of allowed dependencies"),
        };
        for used in package.normal_dependencies().filter_map(|used| used.strip_prefix("navarch-")) {
            assert!(used == "util" || allowed.contains(&used), "{name} must not depend on {used}");
        }
    }
}

#[test]
fn no_workspace_crate_depends_on_the_top_level_navarch_crate() {
    for package in packages() {
        let depends = package.dependencies.iter().any(|dependency| dependency.name == "navarch");
        assert!(!depends, "{} must depend on the crates that it uses", package.name);
    }
}

#[test]
fn restricted_third_party_libraries_are_used_only_by_allowlisted_crates() {
    for package in packages().iter().filter(|package| package.short_name() != "testing") {
        for (library, users) in LIBRARY_USERS {
            let is_used = package.normal_dependencies().any(|used| used == *library);
            let name = package.short_name();
            assert!(!is_used || users.contains(&name), "{name}: only {users:?} may use {library}");
        }
    }
}

#[test]
fn fleet_and_analysis_have_no_async_runtime_network_or_randomness_dependency() {
    for name in ["fleet", "analysis"] {
        for used in package(name).normal_dependencies() {
            assert!(!["tokio", "tonic", "rand"].contains(&used), "{name} must not use {used}");
        }
    }
}

/// The reason for this rule is documented in `tests/support/Cargo.toml`.
#[test]
fn test_support_crate_declares_every_third_party_dependency_of_the_workspace() {
    let libraries = |package: &Package| -> BTreeSet<(String, Vec<String>)> {
        let used = package.dependencies.iter().filter(|one| one.kind.as_deref() != Some("build"));
        let used = used.filter(|one| !one.name.starts_with("navarch"));
        used.map(|one| (one.name.clone(), one.features.clone())).collect()
    };
    let all: BTreeSet<_> = packages().iter().flat_map(libraries).collect();
    let listed = libraries(&package("testing"));
    let missing: Vec<_> = all.difference(&listed).collect();
    assert!(missing.is_empty(), "add {missing:?} to tests/support/Cargo.toml");
}

/// Returns each library that cargo compiles for `selection`, with its features.
fn compiled_libraries(selection: &[&str]) -> BTreeSet<String> {
    let tree = cargo(&[&["tree", "--prefix=none", "--format={p} {f}"], selection].concat());
    let libraries = tree.lines().filter(|line| !line.starts_with("navarch"));
    libraries.map(|line| line.trim_suffix(" (*)").to_owned()).collect()
}

#[test]
fn product_harness_and_tests_compile_each_library_with_the_same_features() {
    let of_tests = compiled_libraries(&["--workspace"]);
    for package in ["navarch", "navarch-chaos"] {
        let libraries = compiled_libraries(&["--edges=no-dev", "--package", package]);
        assert!(libraries.len() > 100, "{package} has only {libraries:?}");
        let again: Vec<_> = libraries.difference(&of_tests).collect();
        assert!(again.is_empty(), "{package} lacks features of {again:?}; add them to Cargo.toml");
    }
}

#[test]
fn bugs_injected_for_testing_are_excluded_from_default_builds() {
    const FEATURE: &str = "planted-bugs";
    for package in packages() {
        let name = &package.name;
        for (feature, enables) in &package.features {
            let plants = enables.iter().any(|enabled| enabled.contains(FEATURE));
            assert!(!plants || feature == FEATURE, "{name}: feature {feature} plants bugs");
        }
        let mut requested = package.dependencies.iter().flat_map(|one| &one.features);
        assert!(requested.all(|feature| feature != FEATURE), "{name} requests planted bugs");
    }
    let planted = fs::read_to_string(workspace_path("src/host/planted.rs")).unwrap();
    let plain = "#[cfg(not(feature = \"planted-bugs\"))]\n#[inline(always)]\npub const fn is(_: Bug) -> bool {\n    false\n}";
    assert!(planted.contains(plain), "a build without the feature must have no planted bugs");
    for (name, text) in files(&["rs"]) {
        let reads = text.contains("NAVARCH_PLANTED_BUG");
        let home = ["src/host/planted.rs", "tests/architecture.rs"].contains(&name.as_str());
        assert!(!reads || home, "{name} names the variable that `navarch_host::planted` reads");
    }
}

/// Returns the Rust files outside the `exempt` folders that contain one of `patterns`.
fn sources_with(patterns: &[&str], exempt: &[&str]) -> Vec<String> {
    let is_exempt = |name: &str| name == file!() || exempt.iter().any(|one| name.starts_with(one));
    let sources = files(&["rs"]).into_iter().filter(|(name, _)| !is_exempt(name));
    let found = sources.filter(|(_, text)| patterns.iter().any(|one| text.contains(one)));
    found.map(|(name, _)| name).collect()
}

#[test]
fn only_the_replay_of_logs_depends_on_old_feature_levels() {
    let checks = ["Feature::", ".supports(", ".has_operations()"];
    let found = sources_with(&checks, &["src/fleet/", "cluster/"]);
    assert!(found.is_empty(), "a running group has all features up to level 4: {found:?}");
}

#[test]
fn nothing_is_deprecated() {
    let found = sources_with(&["#[deprecated"], &[]);
    assert!(found.is_empty(), "delete the item, and add a step to the changelog: {found:?}");
}
