use std::{env, fs, path::Path};

use clap::Subcommand;
use navarch_host::FileLimit;
use serde_json::json;

use super::{
    context_file::{ContextFile, default_path},
    failure::Failure,
    invocation::Invocation,
    output::{Cell, Column, Format, render},
    target::{CONTEXT_VARIABLE, SERVER_VARIABLE},
};

const KEY: &str = "current_context";

/// `navarch context ...`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum ContextCommand {
    /// List the contexts in the context file
    List,
    /// Set the current context
    Use {
        /// Name of the context
        name: String,
    },
}

impl ContextCommand {
    pub(crate) fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let path = default_path().ok_or_else(|| {
            Failure::usage("cannot locate the context file: no home directory; set XDG_CONFIG_HOME")
        })?;
        let file = ContextFile::read(&path)?;
        match self {
            Self::List => list(&file, &path, invocation),
            Self::Use { name } => {
                file.select(Some(&name))?;
                write_current(&path, &name)?;
                for variable in [SERVER_VARIABLE, CONTEXT_VARIABLE] {
                    if let Ok(value) = env::var(variable) {
                        super::output::message(&format!(
                            "warning: {variable}={value} overrides the current context in this \
                             shell; unset it, or pass --context {name}"
                        ));
                    }
                }
                let text = format!("switched to context {name}");
                invocation.printer.result(&text, &name, &json!({ KEY: name }))
            }
        }
    }
}

fn list(file: &ContextFile, path: &Path, invocation: &mut Invocation) -> Result<(), Failure> {
    const COLUMNS: &[Column] =
        &[Column::always("Current"), Column::always("Name"), Column::always("Server")];
    let is_current = |name: &str| file.current_context.as_deref() == Some(name);
    let printer = &mut invocation.printer;
    match printer.format() {
        Format::Name => file.contexts.keys().try_for_each(|name| printer.line(name)),
        Format::Json | Format::Yaml => {
            let value = |(name, one): (&String, &ContextFile)| json!({ "name": name, "server": one.server, "current": is_current(name) });
            printer.value(&file.contexts.iter().map(value).collect::<Vec<_>>())
        }
        Format::Table | Format::Wide if file.contexts.is_empty() => {
            super::output::message(&format!("no contexts found in {}", path.display()));
            Ok(())
        }
        Format::Table | Format::Wide => {
            let row = |(name, one): (&String, &ContextFile)| -> Vec<Cell> {
                let mark = if is_current(name) { "*" } else { "" };
                let server = one.server.as_deref().or(file.server.as_deref());
                [mark, name, server.unwrap_or_default()].map(Cell::from).into()
            };
            let rows: Vec<_> = file.contexts.iter().map(row).collect();
            let screen = printer.screen();
            printer.line(&render(COLUMNS, &rows, false, screen))
        }
    }
}

/// Rewrites only the `current_context` line, which preserves the file's comments and key order.
fn write_current(path: &Path, name: &str) -> Result<(), Failure> {
    let failed = |error| Failure::refused(format!("cannot update {}: {error}", path.display()));
    let text = with_current(&FileLimit::DEFAULT.read_text(path).map_err(failed)?, name);
    // The file is replaced atomically so that a failed write cannot destroy the user's settings.
    let new = path.with_extension("yaml.new");
    fs::write(&new, text).and_then(|()| fs::rename(&new, path)).map_err(failed)
}

fn with_current(text: &str, name: &str) -> String {
    let line = format!("{KEY}: {}\n", json!(name));
    let mut found = false;
    let mut lines: String = text
        .split_inclusive('\n')
        .map(|old| match old.starts_with(KEY) {
            true => {
                found = true;
                line.as_str()
            }
            false => old,
        })
        .collect();
    if !found {
        if !lines.ends_with('\n') {
            lines.push('\n');
        }
        lines.push_str(&line);
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn switching_cli_context_replaces_or_appends_one_line_in_the_context_file() {
        let text = "# mine\ncurrent_context: a # home\ncontexts: {a: {server: a:1}, b-2: {}}";
        let changed = with_current(text, "b-2");
        assert!(changed.starts_with("# mine\ncurrent_context: \"b-2\"\ncontexts:"), "{changed}");
        let added = with_current("contexts: {a: {}}", "a");
        for (text, name) in [(changed, "b-2"), (added, "a")] {
            let file = ContextFile::parse(&text).unwrap();
            assert_eq!(file.current_context.as_deref(), Some(name));
        }
    }
}
