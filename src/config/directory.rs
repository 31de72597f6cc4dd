//! Merges the YAML files of a directory into one configuration.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    os::unix::fs::FileTypeExt as _,
    path::{Path, PathBuf},
};

use crate::{
    file::FILE,
    load::{self, MAX_FILE},
    pool,
    syntax::{
        document::{self, Entry, Node, Value},
        error::ConfigError,
        problem::Report,
        section::Section,
        yaml::Yaml,
    },
};

/// The placeholder file name for the configuration that is merged from a directory.
pub(crate) const MERGED: &str = "(merged files)";
const MAX_FILES: usize = 2_000;
const MAX_DEPTH: usize = 8;
/// Maximum number of directory entries to scan, because symlinks can make a small tree seem
/// endless.
const MAX_ENTRIES: usize = 100_000;

/// Merges a directory's YAML files into one document. Each pool, provider and setting must be
/// defined in only one file.
pub(crate) fn merge(directory: &Path) -> Result<String, ConfigError> {
    let failed = |source| ConfigError::Read { path: directory.to_owned(), source };
    let (mut files, mut referenced, mut bytes) = (Vec::new(), BTreeSet::new(), 0);
    for path in list(directory).map_err(failed)? {
        let text = load::read_config(&path)?;
        let report = Report::new("", &text);
        let node = document::parse(&report, &text);
        bytes += text.len().max(node.as_ref().map_or(0, expanded_size)) as u64;
        if bytes > MAX_FILE {
            return Err(failed(io::Error::other(format!(
                "the directory's YAML files, with their aliases expanded, exceed the limit of {} \
                 MiB in total (reached at {}); remove or shorten some",
                MAX_FILE >> 20,
                path.display()
            ))));
        }
        let names = node.and_then(|node| references(&report, &node)).unwrap_or_default();
        referenced.extend(names.iter().filter_map(|name| directory.join(name).canonicalize().ok()));
        files.push((path, text));
    }
    let (mut merged, mut origins) = (Yaml::map([]), BTreeMap::new());
    for (path, text) in &files {
        if !path.canonicalize().is_ok_and(|path| referenced.contains(&path)) {
            add(&mut merged, &mut origins, path, text)?;
        }
    }
    if origins.is_empty() {
        return Err(failed(io::Error::other(
            "the directory has no *.yaml or *.yml file with settings",
        )));
    }
    Ok(merged.write())
}

/// Estimates a YAML value's size in bytes, with its aliases expanded.
fn expanded_size(node: &Node) -> usize {
    1 + match &node.value {
        Value::Null => 0,
        Value::Scalar { text, .. } => text.len(),
        Value::List(items) => items.iter().map(expanded_size).sum(),
        Value::Map(entries) => {
            entries.iter().map(|one| one.key.len() + expanded_size(&one.node)).sum()
        }
    }
}

/// Returns the sorted paths of the YAML files under `root`. Subdirectories are included, because
/// applying the configuration would remove any pool whose file was skipped.
fn list(root: &Path) -> io::Result<Vec<PathBuf>> {
    let within = |count: usize, limit: usize, what: &str| match count <= limit {
        true => Ok(()),
        false => Err(io::Error::other(format!(
            "the directory has more than {limit} {what}; specify a directory that has only the \
             configuration"
        ))),
    };
    let (mut paths, mut pending, mut entries) = (Vec::new(), vec![(root.to_owned(), 0)], 0);
    while let Some((directory, depth)) = pending.pop() {
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            entries += 1;
            within(entries, MAX_ENTRIES, "entries")?;
            let (path, name) = (entry.path(), entry.file_name().to_string_lossy().to_lowercase());
            if name.starts_with('.') {
                continue;
            }
            within(depth, MAX_DEPTH, "levels of subdirectories")?;
            if path.is_dir() {
                pending.push((path, depth + 1));
            } else if name.ends_with(".yaml") || name.ends_with(".yml") {
                // Opening a named pipe would wait for a writer.
                if path.metadata().is_ok_and(|file| file.file_type().is_fifo()) {
                    let text =
                        format!("{} is a named pipe; replace it with a file", path.display());
                    return Err(io::Error::other(text));
                }
                paths.push(path);
                within(paths.len(), MAX_FILES, "YAML files")?;
            }
        }
    }
    paths.sort();
    Ok(paths)
}

/// Returns the paths of the other files that a configuration file refers to.
fn references(report: &Report, node: &Node) -> Option<Vec<String>> {
    let file = Section::open_free(report, String::new(), 0..0, node)?;
    let policy = file.free_section("server").and_then(|server| server.text("health_policy"));
    Some(
        pool::boot_files::BootFile::all(&file)
            .into_iter()
            .map(|one| one.path)
            .chain(policy)
            .collect(),
    )
}

fn add<'a>(
    merged: &mut Yaml,
    origins: &mut BTreeMap<(&'static str, String), &'a Path>,
    path: &'a Path,
    text: &str,
) -> Result<(), ConfigError> {
    let report = Report::new(&path.display().to_string(), text);
    let node = document::parse(&report, text);
    let keys = FILE.names();
    let file =
        node.as_ref().and_then(|node| Section::open(&report, String::new(), 0..0, node, &keys));
    for name in keys {
        let Some(block) = file.as_ref().and_then(|file| file.free_section(name)) else { continue };
        for entry in block.entries() {
            if let Some(first) = origins.insert((name, entry.key.clone()), path) {
                block.problem(
                    &entry.key,
                    format!("is also in {}; define it in only one file", first.display()),
                );
            }
            merged.map_mut(name).entries_mut().push((entry.key.clone(), Yaml::from(&entry.node)));
        }
    }
    report.finish()?;
    Ok(())
}

/// Maps an error in a directory's merged configuration back to the first source file with problems.
/// Returns `None` for other errors.
pub(crate) fn in_source_file(path: &Path, error: &ConfigError) -> Option<ConfigError> {
    let problems = error.problems()?;
    let paths = list(path.parent().filter(|_| path.ends_with(MERGED))?).ok()?;
    paths.iter().find_map(|path| {
        let text = load::read_config(path).ok()?;
        let report = Report::new(&path.display().to_string(), &text);
        let root = document::parse(&report, &text)?;
        for problem in problems.iter() {
            let chain = std::iter::successors(child(&root, &problem.key), |(entry, rest)| {
                child(&entry.node, rest)
            });
            // Attribute an error to this file only if the file has the first two parts of the
            // error's key, such as `pools.training`. `pools` alone may be in several files.
            if let Some((entry, _)) = chain.skip(1).last() {
                report.problem(&problem.key, entry.key_span.clone(), &problem.message);
            }
        }
        Some(report.finish().err()?.into())
    })
}

/// Returns the map entry that matches the start of a dotted key, and the rest of the key.
fn child<'a>(node: &'a Node, key: &'a str) -> Option<(&'a Entry, &'a str)> {
    let Value::Map(entries) = &node.value else { return None };
    entries.iter().find_map(|entry| {
        let rest = key.strip_prefix(&entry.key)?;
        Some((entry, if rest.is_empty() { rest } else { rest.strip_prefix(['.', '['])? }))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn named_pipe_in_a_configuration_directory_is_rejected_without_being_opened() {
        let directory = tempfile::tempdir().unwrap();
        let pipe = directory.path().join("a.yaml");
        assert!(std::process::Command::new("mkfifo").arg(pipe).status().unwrap().success());
        let error = list(directory.path()).unwrap_err().to_string();
        assert!(error.contains("a.yaml is a named pipe"), "{error}");
    }

    #[test]
    fn only_yaml_files_count_toward_the_file_limit_of_a_config_directory() {
        let root = tempfile::tempdir().unwrap();
        let create = |name: String| fs::write(root.path().join(name), "").unwrap();
        (0..MAX_FILES).for_each(|number| create(format!("{number}.yaml")));
        fs::create_dir(root.path().join("docs")).unwrap();
        create("docs/README.md".to_owned());
        assert_eq!(list(root.path()).unwrap().len(), MAX_FILES);
        create("more.yml".to_owned());
        assert!(list(root.path()).unwrap_err().to_string().contains("more than 2000 YAML files"));
    }

    #[test]
    fn expanded_yaml_aliases_in_all_config_files_count_toward_one_size_limit() {
        let root = tempfile::tempdir().unwrap();
        for name in ["a", "b"] {
            let text =
                format!("pools: {{{name}: [&x {}{}]}}", "x".repeat(30_000), ", *x".repeat(80));
            fs::write(root.path().join(format!("{name}.yaml")), text).unwrap();
        }
        let error = merge(root.path()).map(drop).unwrap_err().to_string();
        assert!(error.contains("the limit of 4 MiB") && error.contains("b.yaml"), "{error}");
    }
}
