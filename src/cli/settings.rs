use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use clap::{ArgMatches, Args, parser::ValueSource};
use navarch_host::FileLimit;
use secrecy::SecretString;

use super::{
    context_file::ContextFile,
    duration,
    failure::Failure,
    output::{Format, FormatChoice},
    target::Target,
};
use crate::telemetry::LogFormat;

/// Default request timeout.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// Flags accepted by every command.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Global options")]
pub(crate) struct GlobalArguments {
    /// Comma-separated addresses of the replicas to connect to [default: localhost:50051]
    #[arg(short, long, global = true, env = "NAVARCH_SERVER", value_name = "HOST:PORT,...")]
    pub(crate) server: Option<String>,
    /// Context to use from the context file; the flag overrides NAVARCH_SERVER and its token [default: current_context]
    #[arg(long, global = true, env = "NAVARCH_CONTEXT", value_name = "NAME")]
    pub(crate) context: Option<String>,
    /// Output format [default: table]
    #[arg(short, long, global = true, value_enum)]
    pub(crate) output: Option<FormatChoice>,
    /// Request timeout, such as 30s or 1m30s [default: 30s]
    #[arg(long, global = true, value_parser = duration::parse_positive, value_name = "DURATION")]
    pub(crate) timeout: Option<Duration>,
    /// Skip verification of the replicas' TLS certificates
    #[arg(long, global = true)]
    pub(crate) insecure: bool,
    /// PEM file with the CAs that sign the replicas' certificates
    #[arg(long, global = true, env = "NAVARCH_CA_FILE", value_name = "FILE")]
    pub(crate) ca_file: Option<PathBuf>,
    /// File that contains your token; takes precedence over NAVARCH_AUTH_TOKEN
    #[arg(long, global = true, env = "NAVARCH_TOKEN_FILE", value_name = "FILE")]
    pub(crate) token_file: Option<PathBuf>,
    /// Level of the logs on stderr: error, warn, info, debug, trace, or a filter in RUST_LOG syntax
    #[arg(long, global = true, env = "RUST_LOG", value_name = "LEVEL")]
    pub(crate) log_level: Option<String>,
    /// Log format
    #[arg(long, global = true, value_enum, default_value_t, value_name = "FORMAT")]
    pub(crate) log_format: LogFormat,
}

/// The effective settings, merged from flags, the environment and the context file.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    /// Replica addresses, as `host:port` or URLs.
    pub(crate) endpoints: Vec<String>,
    /// Whether the replica addresses came from a flag or an environment variable.
    pub(crate) server_given: bool,
    /// The bearer token.
    pub(crate) token: Option<SecretString>,
    /// Output format.
    pub(crate) output: Format,
    /// Request timeout.
    pub(crate) timeout: Duration,
    /// Whether the timeout was set explicitly.
    pub(crate) timeout_given: bool,
    /// Whether to skip TLS certificate verification.
    pub(crate) insecure: bool,
    /// PEM file with the trusted CAs.
    pub(crate) ca_file: Option<PathBuf>,
}

impl GlobalArguments {
    /// Removes the values that select a group if they come from the environment, because they rank
    /// below a context that a flag names.
    pub(crate) fn without_group_variables(mut self, matches: &ArgMatches) -> Self {
        let is_variable = |id| matches.value_source(id) == Some(ValueSource::EnvVariable);
        self.server.take_if(|_| is_variable("server"));
        self.context.take_if(|_| is_variable("context"));
        self.ca_file.take_if(|_| is_variable("ca_file"));
        self.token_file.take_if(|_| is_variable("token_file"));
        self
    }
}

impl Settings {
    /// Merges the settings. Flags override the environment, which overrides the context file, but
    /// a token goes only to its own group. `arguments` has the flags that select a group without
    /// their variables, which `variable` reads.
    pub(crate) fn resolve(
        arguments: &GlobalArguments,
        file: &ContextFile,
        variable: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self, Failure> {
        let target = Target::select(arguments, file, variable)?;
        let token = match &arguments.token_file {
            Some(path) => Some(read_token(path)?),
            None => target.token(variable)?,
        };
        let ca_file = arguments.ca_file.clone().or_else(|| target.ca_file(variable));
        let file = &target.context;
        let from_file = file.timeout.as_deref().map(duration::parse_positive).transpose();
        let from_file = from_file.map_err(|reason| {
            Failure::usage(format!("the context file's timeout is invalid: {reason}"))
        })?;
        let timeout = arguments.timeout.or(from_file);
        Ok(Self {
            endpoints: split(&target.server),
            server_given: target.is_server_given,
            token: token.map(SecretString::from),
            output: arguments.output.map(Format::from).or(file.output).unwrap_or_default(),
            timeout: timeout.unwrap_or(DEFAULT_TIMEOUT),
            timeout_given: timeout.is_some(),
            insecure: arguments.insecure || target.is_insecure(),
            ca_file,
        })
    }
}

/// Reads the token from the first line of a file.
pub(crate) fn read_token(path: &Path) -> Result<String, Failure> {
    let text = FileLimit::DEFAULT.read_text(path).map_err(|error| {
        Failure::usage(format!("the token file {} cannot be read: {error}", path.display()))
    })?;
    match text.lines().next().map(str::trim) {
        Some(token) if !token.is_empty() => Ok(token.to_owned()),
        _ => Err(Failure::usage(format!("the token file {} is empty", path.display()))),
    }
}

/// Splits a comma-separated list, trimming whitespace and dropping empty items.
pub(crate) fn split(list: &str) -> Vec<String> {
    list.split(',').map(str::trim).filter(|part| !part.is_empty()).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use secrecy::ExposeSecret as _;

    use super::*;

    fn file() -> ContextFile {
        ContextFile {
            server: Some("file:1".to_owned()),
            token_env: Some("FILE_TOKEN".to_owned()),
            timeout: Some("7s".to_owned()),
            output: Some(Format::Yaml),
            ..ContextFile::default()
        }
    }

    #[test]
    fn settings_precedence_is_flag_then_environment_then_file_then_default() {
        let none = |_: &str| None;
        let bare =
            Settings::resolve(&GlobalArguments::default(), &ContextFile::default(), &none).unwrap();
        assert_eq!(bare.endpoints, ["localhost:50051"]);
        assert_eq!((bare.timeout, bare.timeout_given), (Duration::from_secs(30), false));
        assert_eq!(bare.output, Format::Table);
        assert!(bare.token.is_none());

        let variable = |name: &str| (name == "FILE_TOKEN").then(|| "from-file".to_owned());
        let filed = Settings::resolve(&GlobalArguments::default(), &file(), &variable).unwrap();
        assert_eq!((&*filed.endpoints, filed.server_given), (&["file:1".to_owned()][..], false));
        assert_eq!((filed.timeout, filed.timeout_given), (Duration::from_secs(7), true));
        assert_eq!(filed.output, Format::Yaml);
        assert_eq!(filed.token.unwrap().expose_secret(), "from-file");

        let arguments = GlobalArguments {
            server: Some("a:1, b:2,".to_owned()),
            output: Some(FormatChoice::Json),
            ..GlobalArguments::default()
        };
        let variable = |name: &str| name.ends_with("TOKEN").then(|| name.to_owned());
        let flagged = Settings::resolve(&arguments, &file(), &variable).unwrap();
        assert_eq!(flagged.endpoints, ["a:1", "b:2"]);
        assert!(flagged.server_given);
        assert_eq!(flagged.output, Format::Json);
        assert_eq!(flagged.token.unwrap().expose_secret(), "NAVARCH_AUTH_TOKEN");
    }

    #[test]
    fn unset_token_variable_is_an_error_that_names_the_variable() {
        let failure =
            Settings::resolve(&GlobalArguments::default(), &file(), &|_| None).unwrap_err();
        assert!(failure.to_string().contains("FILE_TOKEN"), "{failure}");
    }
}
