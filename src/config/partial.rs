//! Implements `apply --pool`: takes the selected pools from a file, and everything else from the
//! configuration in effect.

use std::{collections::BTreeMap, path::Path};

use navarch_proto::fleet::FleetSpec;

use crate::{
    file::FILE,
    load,
    pool::{self, MAX_USER_DATA, boot_files::BootFile, spares},
    provider::Providers,
    syntax::{document, error::ConfigError, problem::Report, section::Section},
};

/// The information that `apply --pool` needs about a configuration file.
#[derive(Debug, Default)]
pub struct PartialFile {
    /// The contents of the pools' files, by the path as written.
    pub files: BTreeMap<String, String>,
    /// The blocks and pools of the file that are not applied.
    pub ignored: Vec<String>,
}

fn with_file<T: Default>(
    text: &str,
    name: &str,
    read: impl FnOnce(&Section<'_>) -> T,
) -> Result<(T, Vec<String>), ConfigError> {
    let report = Report::new(name, text);
    let node = load::check_length(&report, text).and_then(|()| document::parse(&report, text));
    let keys = FILE.names();
    let file =
        node.as_ref().and_then(|node| Section::open(&report, String::new(), 0..0, node, &keys));
    let value = file.as_ref().map(read).unwrap_or_default();
    Ok((value, report.finish()?))
}

/// Reads the files of the pools listed in `names`. Only the control plane can validate
/// these pools, because `text` does not have to define their providers.
pub fn load_pools(text: &str, path: &Path, names: &[String]) -> Result<PartialFile, ConfigError> {
    let ((referenced, ignored), _) = with_file(text, &path.display().to_string(), |file| {
        let blocks = file.entries().map(|entry| entry.key.clone());
        let mut ignored: Vec<_> =
            blocks.filter(|key| key != "pools" && key != "defaults").collect();
        if let Some(pools) = file.free_section("pools") {
            ignored.extend(
                pools
                    .entries()
                    .filter(|one| !names.contains(&one.key))
                    .map(|one| pools.key(&one.key)),
            );
        }
        (BootFile::all(file), ignored)
    })?;
    let mut files = BTreeMap::new();
    for BootFile { path: name, .. } in
        referenced.into_iter().filter(|one| names.contains(&one.pool))
    {
        let text = load::read_file_text(&path.with_file_name(&name), MAX_USER_DATA)?;
        files.insert(name, text);
    }
    Ok(PartialFile { files, ignored })
}

/// Copies the pools listed in `names` from the configuration `text` into `base`. Returns the result
/// and any warnings.
pub fn with_pools(
    mut base: FleetSpec,
    text: &str,
    files: &BTreeMap<String, String>,
    names: &[String],
) -> Result<(FleetSpec, Vec<String>), ConfigError> {
    let specs = base.providers.clone();
    let providers = Providers { names: specs.iter().map(|one| one.name.clone()).collect(), specs };
    with_file(text, "configuration", |file| {
        let mut read = pool::read(file, &providers);
        read.retain(|pool| names.contains(&pool.name));
        for name in names.iter().filter(|name| !read.iter().any(|pool| pool.name == **name)) {
            file.problem("pools", format!("there is no pool `{name}`; add it, or correct --pool"));
        }
        for referenced in BootFile::all(file) {
            if let Err(message) = referenced.store(files, &mut read) {
                file.problem("pools", message);
            }
        }
        base.pools.retain(|pool| !names.contains(&pool.name));
        base.pools.extend(read);
        base.pools.sort_by(|left, right| left.name.cmp(&right.name));
        spares::check(file, &base);
        pool::external::check_selectors(file, &base);
        pool::replace::check(file, &base);
        base
    })
}
