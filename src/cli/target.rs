//! Selects the group that a command calls, and the credentials that belong to that group.
//!
//! The environment and each context describe one group. The token of either is used only if the
//! command calls that group, or if it names none.

use std::path::{Path, PathBuf};

use navarch_client::is_same_endpoint;

use super::{
    context_file::ContextFile,
    failure::Failure,
    output::message,
    settings::{GlobalArguments, read_token, split},
};

const DEFAULT_SERVER: &str = "localhost:50051";
pub(crate) const SERVER_VARIABLE: &str = "NAVARCH_SERVER";
pub(crate) const CONTEXT_VARIABLE: &str = "NAVARCH_CONTEXT";
const TOKEN_VARIABLE: &str = "NAVARCH_AUTH_TOKEN";
const TOKEN_FILE_VARIABLE: &str = "NAVARCH_TOKEN_FILE";

type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

/// The group that a command calls.
pub(crate) struct Target {
    /// Its comma-separated addresses.
    pub(crate) server: String,
    /// Whether `--server` or its variable gives the addresses.
    pub(crate) is_server_given: bool,
    /// The selected context, with what it inherits.
    pub(crate) context: ContextFile,
    /// Whether a named context selects the group, so that its credentials rank above the environment.
    is_context_first: bool,
    /// Whether the context's credentials belong to the group.
    is_group_of_context: bool,
    /// Whether the environment's credentials belong to the group.
    is_group_of_environment: bool,
}

impl Target {
    pub(crate) fn select(
        flags: &GlobalArguments,
        file: &ContextFile,
        variable: Variables<'_>,
    ) -> Result<Self, Failure> {
        let usual_name = variable(CONTEXT_VARIABLE);
        let context = file.clone().select(flags.context.as_deref().or(usual_name.as_deref()))?;
        let given = given_server(flags, &context, variable)?;
        let server = given.as_deref().or(context.server.as_deref()).unwrap_or(DEFAULT_SERVER);
        let is_called = |other: &str| is_same_group(other, server);
        // The environment's credentials are those of the group that is called without flags.
        let usual_context = file.clone().select(usual_name.as_deref()).unwrap_or_default();
        let usual_server = variable(SERVER_VARIABLE).or(usual_context.server);
        // An address that no context has is taken for another name of the usual group.
        let mut known = file.contexts.values().filter_map(|context| context.server.as_deref());
        let is_known = flags.context.is_some() || known.any(is_called);
        let is_named = usual_name.is_some() || file.current_context.is_some();
        Ok(Self {
            server: server.to_owned(),
            is_server_given: given.is_some(),
            is_context_first: flags.context.is_some() || (is_named && given.is_none()),
            is_group_of_context: flags.context.is_some()
                || context.server.as_deref().is_none_or(is_called),
            is_group_of_environment: !is_known || usual_server.as_deref().is_none_or(is_called),
            context,
        })
    }

    /// Returns the group's token.
    pub(crate) fn token(&self, variable: Variables<'_>) -> Result<Option<String>, Failure> {
        let name = self.context.token_env.as_deref().filter(|name| *name != TOKEN_VARIABLE);
        let file = self.context.token_file.as_deref();
        let has_own = name.is_some() || file.is_some();
        if self.is_group_of_environment
            && !(self.is_context_first && has_own)
            && let Some(token) = environment_token(variable)?
        {
            return Ok(Some(token));
        }
        let withheld = [TOKEN_VARIABLE, TOKEN_FILE_VARIABLE].into_iter().find(|name| {
            !self.is_group_of_environment && variable(name).is_some_and(|value| !value.is_empty())
        });
        if let Some(name) = withheld.filter(|_| !has_own) {
            message(&format!(
                "note: {name} belongs to another group, so it is not sent to {}; give the context \
                 a `token_file` or `token_env`, or pass --token-file",
                self.server
            ));
        }
        if has_own && !self.is_group_of_context {
            message(&format!(
                "note: the context's token is not sent to {}, which is not among its addresses; \
                 if it is the same group, pass both --context and --server",
                self.server
            ));
            return Ok(None);
        }
        let Some(name) = name else { return file.map(read_token).transpose() };
        variable(name).map(Some).ok_or_else(|| {
            Failure::usage(format!(
                "the context file reads the token from the environment variable {name}, which is \
                 not set"
            ))
            .help(format!("set {name}, or pass --token-file"))
        })
    }

    /// Returns the file with the CAs of the group's certificates.
    pub(crate) fn ca_file(&self, variable: Variables<'_>) -> Option<PathBuf> {
        let of_context = self.context.ca_file.clone();
        if !self.is_group_of_environment || (self.is_context_first && of_context.is_some()) {
            return of_context;
        }
        variable("NAVARCH_CA_FILE").map(PathBuf::from).or(of_context)
    }

    /// Returns whether the context turns off the verification of this group's certificates.
    pub(crate) fn is_insecure(&self) -> bool {
        self.is_group_of_context && self.context.insecure == Some(true)
    }
}

/// Returns the addresses that replace those of the context. Fails if the intended group is unclear.
fn given_server(
    flags: &GlobalArguments,
    context: &ContextFile,
    variable: Variables<'_>,
) -> Result<Option<String>, Failure> {
    if flags.server.is_some() {
        return Ok(flags.server.clone());
    }
    let Some(server) = variable(SERVER_VARIABLE) else { return Ok(None) };
    match (&flags.context, variable(CONTEXT_VARIABLE), &context.server) {
        (Some(_), _, Some(_)) => Ok(None),
        (Some(name), _, None) => Err(Failure::usage(format!(
            "context {name} has no server, and {SERVER_VARIABLE} is {server}"
        ))
        .help(format!("add `server` to the context, pass --server, or unset {SERVER_VARIABLE}"))),
        (None, Some(name), Some(own)) if !is_same_group(own, &server) => {
            Err(Failure::usage(format!(
                "{CONTEXT_VARIABLE} selects {name} at {own}, but {SERVER_VARIABLE} is {server}"
            ))
            .help("unset one of them, or pass --context or --server"))
        }
        (None, ..) => Ok(Some(server)),
    }
}

fn environment_token(variable: Variables<'_>) -> Result<Option<String>, Failure> {
    match variable(TOKEN_FILE_VARIABLE) {
        Some(path) => read_token(Path::new(&path)).map(Some),
        None => Ok(variable(TOKEN_VARIABLE).filter(|token| !token.is_empty())),
    }
}

/// Returns whether two comma-separated lists of addresses have a replica in common.
pub(crate) fn is_same_group(left: &str, right: &str) -> bool {
    let right = split(right);
    split(left).iter().any(|left| right.iter().any(|right| is_same_endpoint(left, right)))
}

#[cfg(test)]
#[path = "target_test.rs"]
mod tests;
