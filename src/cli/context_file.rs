use std::{
    collections::BTreeMap,
    env, io,
    path::{Path, PathBuf},
};

use navarch_host::FileLimit;
use serde::Deserialize;

use super::{
    failure::Failure,
    output::{Format, message},
    target::is_same_group,
};

/// Default values for the global flags, read from `$XDG_CONFIG_HOME/navarch/context.yaml` or else
/// `~/.config/navarch/context.yaml`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct ContextFile {
    /// Comma-separated replica addresses, each as `host:port`.
    pub(crate) server: Option<String>,
    /// Name of the environment variable that contains the token.
    pub(crate) token_env: Option<String>,
    /// File that contains the token.
    pub(crate) token_file: Option<PathBuf>,
    /// PEM file with the CAs that sign the replicas' certificates.
    pub(crate) ca_file: Option<PathBuf>,
    /// Whether to skip TLS certificate verification.
    pub(crate) insecure: Option<bool>,
    /// Output format.
    pub(crate) output: Option<Format>,
    /// Request timeout, as a Go-style duration.
    pub(crate) timeout: Option<String>,
    /// Name of the active entry in `contexts`.
    pub(crate) current_context: Option<String>,
    /// Named contexts. Each inherits the top-level keys that it does not set.
    pub(crate) contexts: BTreeMap<String, ContextFile>,
}

impl ContextFile {
    /// Loads the user's context file. A missing file is treated as empty.
    pub(crate) fn load() -> Result<Self, Failure> {
        default_path().map_or_else(|| Ok(Self::default()), |path| Self::read(&path))
    }

    pub(crate) fn read(path: &Path) -> Result<Self, Failure> {
        let text = match FileLimit::DEFAULT.read_text(path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::default()),
            Err(error) => {
                let message = format!("cannot read the context file {}: {error}", path.display());
                return Err(Failure::usage(message));
            }
        };
        if text.trim().is_empty() {
            message(&format!(
                "warning: the context file {} is empty; fill it in, or delete it",
                path.display()
            ));
        }
        Self::parse(&text).map_err(|reason| {
            Failure::usage(format!("the context file {} is invalid: {reason}", path.display()))
                .help("docs/configuration.md lists its keys under \"Clients\"")
        })
    }

    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        if text.trim().is_empty() {
            return Ok(Self::default());
        }
        let file: Self = navarch_host::from_yaml(text).map_err(|error| error.to_string())?;
        if file
            .contexts
            .values()
            .chain([&file])
            .any(|one| one.token_env.is_some() && one.token_file.is_some())
        {
            return Err("both token_env and token_file are set; keep one".to_owned());
        }
        let nested = file
            .contexts
            .iter()
            .find(|(_, context)| !context.contexts.is_empty() || context.current_context.is_some());
        match nested {
            Some((name, _)) => Err(format!("context {name} must not contain nested contexts")),
            None => Ok(file),
        }
    }

    /// Returns the effective settings of the context `name`, or of the current context. If neither
    /// is set, returns the top-level settings.
    pub(crate) fn select(mut self, name: Option<&str>) -> Result<Self, Failure> {
        let Some(name) = name.map(str::to_owned).or_else(|| self.current_context.take()) else {
            return Ok(self);
        };
        let Some(context) = self.contexts.remove(&name) else {
            let names: Vec<_> = self.contexts.keys().map(String::as_str).collect();
            let failure = Failure::usage(format!("the context file has no context {name}"));
            return Err(failure.help(match names.is_empty() {
                true => "no contexts are defined; add one under `contexts`".to_owned(),
                false => format!("available contexts: {}", names.join(", ")),
            }));
        };
        // A top-level token beside a top-level server belongs to that group.
        let servers = self.server.as_deref().zip(context.server.as_deref());
        let may_inherit = servers.is_none_or(|(top, own)| is_same_group(top, own));
        // If a context sets `token_env` or `token_file`, it inherits neither from the top level.
        let (token_env, token_file) = match (context.token_env, context.token_file) {
            (None, None) if may_inherit => (self.token_env, self.token_file),
            own => own,
        };
        Ok(Self {
            server: context.server.or(self.server),
            token_env,
            token_file,
            ca_file: context.ca_file.or(self.ca_file),
            insecure: context.insecure.or(self.insecure),
            output: context.output.or(self.output),
            timeout: context.timeout.or(self.timeout),
            ..Self::default()
        })
    }
}

/// Returns the path of the current user's context file.
pub(crate) fn default_path() -> Option<PathBuf> {
    path(env::var_os("XDG_CONFIG_HOME").map(PathBuf::from), env::home_dir())
}

/// Builds the context file path. An empty `XDG_CONFIG_HOME` is treated as unset, as the XDG
/// specification requires.
fn path(config_home: Option<PathBuf>, home: Option<PathBuf>) -> Option<PathBuf> {
    config_home
        .filter(|path| path.is_absolute())
        .or_else(|| home.map(|home| home.join(".config")))
        .map(|directory| directory.join("navarch").join("context.yaml"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn context_file_parses_known_keys_and_rejects_unknown_keys() {
        let text =
            "server: a:1,b:2\ntoken_env: TOKEN\noutput: json\ntimeout: 5s\ninsecure: 'true'\n";
        let file = ContextFile::parse(text).unwrap();
        assert_eq!(file.server.as_deref(), Some("a:1,b:2"));
        assert_eq!(file.token_env.as_deref(), Some("TOKEN"));
        assert_eq!((file.output, file.insecure), (Some(Format::Json), Some(true)));
        assert_eq!(ContextFile::parse(" \n").unwrap(), ContextFile::default());
        assert!(ContextFile::parse("servers: a:1").unwrap_err().contains("servers"));
    }

    #[test]
    fn context_file_path_prefers_xdg_config_home_over_home() {
        let home = || Some(PathBuf::from("/home/op"));
        let expected = Path::new("/home/op/.config/navarch/context.yaml");
        assert_eq!(path(None, home()).unwrap(), expected);
        assert_eq!(path(Some(PathBuf::new()), home()).unwrap(), expected);
        let xdg = path(Some(PathBuf::from("/etc/x")), home()).unwrap();
        assert_eq!(xdg, Path::new("/etc/x/navarch/context.yaml"));
        assert_eq!(path(None, None), None);
    }

    #[test]
    fn selected_cli_context_inherits_unset_settings_from_the_top_level_of_the_context_file() {
        let text = "timeout: 5s\ncurrent_context: a\ncontexts:\n  a: {server: a:1}\n  b: {server: b:1, timeout: 9s}\n";
        let file = ContextFile::parse(text).unwrap();
        let select = |name| file.clone().select(name).map(|one| (one.server, one.timeout));
        let of = |server: &str, timeout: &str| (Some(server.to_owned()), Some(timeout.to_owned()));
        assert_eq!(select(None).unwrap(), of("a:1", "5s"));
        assert_eq!(select(Some("b")).unwrap(), of("b:1", "9s"));
        assert!(select(Some("c")).unwrap_err().to_string().contains("no context c"));
        assert!(ContextFile::parse("contexts: {a: {contexts: {b: {}}}}").is_err());
    }
}
