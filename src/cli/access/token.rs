use std::{
    fs::OpenOptions,
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
    time::Duration,
};

use clap::{Args, Subcommand, ValueEnum};
use navarch_client::rpc::{CreateToken, ListTokens, RevokeToken, RotateToken, WhoAmI};
use navarch_fleet::role_word;
use navarch_proto::api::{self, TokenRole};

use crate::{
    duration,
    failure::Failure,
    invocation::Invocation,
    output::{age, message, message_value},
};

/// `navarch token ...`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum TokenCommand {
    /// Create a token for a user or an application
    Create(CreateArguments),
    /// List the tokens and the open sessions, without their secrets
    List,
    /// Show your identity and permissions
    Whoami,
    /// Replace a token's secret
    Rotate(RotateArguments),
    /// Revoke a token, or end all sessions of a user
    Revoke {
        /// Token name, or ISSUER/USER
        name: String,
        /// Reason to record in the event log
        #[arg(long, default_value = "")]
        reason: String,
    },
}

/// `navarch token create NAME`
#[derive(Clone, Debug, Args)]
pub(crate) struct CreateArguments {
    /// Token name, which the event log records as the actor
    name: String,
    /// Role to grant
    #[arg(long, value_enum)]
    role: RoleChoice,
    /// Restrict the token to this pool; may be repeated
    #[arg(long = "pool", value_name = "POOL")]
    pools: Vec<String>,
    /// With --role join: pattern for the node IDs that may join, where `*` matches any text
    /// [default: any]
    #[arg(long, value_name = "PATTERN", default_value = "", hide_default_value = true)]
    nodes: String,
    /// With --role join: maximum number of machines that may join [default: unlimited]
    #[arg(long, value_name = "N", default_value_t = 0, hide_default_value = true)]
    uses: u32,
    /// Lifetime of the token, such as 30d, or `never` to disable expiry
    #[arg(long, value_name = "DURATION", default_value = "90d", value_parser = parse_lifetime)]
    expires: Lifetime,
    #[command(flatten)]
    secret: SecretArguments,
}

/// `navarch token rotate NAME`
#[derive(Clone, Debug, Args)]
pub(crate) struct RotateArguments {
    /// Token name
    name: String,
    /// How long the old secret remains valid
    #[arg(long, value_name = "DURATION", default_value = "24h", value_parser = duration::parse)]
    keep_old: Duration,
    /// Lifetime of the token, such as 30d, or `never` to disable expiry [default: keep the token's
    /// lifetime]
    #[arg(long, value_name = "DURATION", value_parser = parse_lifetime)]
    expires: Option<Lifetime>,
    #[command(flatten)]
    secret: SecretArguments,
}

#[derive(Clone, Debug, Args)]
struct SecretArguments {
    /// Write the token to this new file, readable only by you, instead of printing it; a rotation may
    /// replace the token's own file
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug)]
enum Lifetime {
    Never,
    For(Duration),
}

impl Lifetime {
    /// Returns the lifetime in milliseconds, or 0 if the token never expires.
    fn as_ms(self) -> u64 {
        match self {
            Self::Never => 0,
            Self::For(time) => duration::millis(time),
        }
    }
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum RoleChoice {
    /// Read-only access.
    Viewer,
    /// Can modify the fleet.
    Operator,
    /// Can modify the fleet, and manage replicas and tokens.
    Admin,
    /// Can register new machines, whose agents then use per-node secrets.
    Join,
}

impl From<RoleChoice> for TokenRole {
    fn from(choice: RoleChoice) -> Self {
        match choice {
            RoleChoice::Viewer => Self::Viewer,
            RoleChoice::Operator => Self::Operator,
            RoleChoice::Admin => Self::Admin,
            RoleChoice::Join => Self::Join,
        }
    }
}

/// A locally generated token secret. Only its hash is sent to the control plane.
pub(crate) struct Secret {
    pub(crate) id: String,
    secret: String,
}

impl Secret {
    pub(crate) fn new(id: Option<String>) -> Self {
        let (public, secret): ([u8; 6], [u8; 32]) = (rand::random(), rand::random());
        Self { id: id.unwrap_or_else(|| hex::encode(public)), secret: hex::encode(secret) }
    }

    pub(crate) fn hash(&self) -> Vec<u8> {
        blake3::hash(self.secret.as_bytes()).as_bytes().to_vec()
    }

    pub(crate) fn text(&self) -> String {
        format!("nvr_{}_{}", self.id, self.secret)
    }
}

impl TokenCommand {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        match self {
            Self::Create(arguments) => create(arguments, invocation).await,
            Self::List => {
                let request = api::ListTokensRequest {};
                let answer = invocation.call::<ListTokens>("list the tokens", request).await?;
                invocation.printer.list(&answer.tokens, "there are no named tokens")
            }
            Self::Whoami => who_am_i(invocation).await,
            Self::Rotate(arguments) => rotate(arguments, invocation).await,
            Self::Revoke { name, reason } => {
                let what = format!("revoke token {name}");
                let request = api::RevokeTokenRequest { name: name.clone(), reason };
                let answer = invocation.call::<RevokeToken>(&what, request).await?;
                let value = message_value("navarch.RevokeTokenResponse", &answer)?;
                let text = format!("token {name} is revoked");
                invocation.printer.result(&text, &name, &value)
            }
        }
    }
}

async fn create(arguments: CreateArguments, invocation: &mut Invocation) -> Result<(), Failure> {
    let CreateArguments { name, role, pools, nodes, uses, expires, secret: destination } =
        arguments;
    let secret = Secret::new(None);
    // The `--out` file is created before the token, so that no token is issued that cannot be
    // saved.
    let file = destination.open()?;
    let request = api::CreateTokenRequest {
        id: secret.id.clone(),
        name: name.clone(),
        role: TokenRole::from(role).into(),
        secret_hash: secret.hash(),
        expires_in_ms: expires.as_ms(),
        pools,
        nodes,
        uses,
    };
    let response = invocation.call::<CreateToken>(&format!("create token {name}"), request).await;
    let answer = destination.save(response, file, &secret)?;
    let value = message_value("navarch.CreateTokenResponse", &answer)?;
    destination.print_token(&format!("token {name} is created"), &name, &secret, value, invocation)
}

async fn rotate(arguments: RotateArguments, invocation: &mut Invocation) -> Result<(), Failure> {
    let RotateArguments { name, keep_old, expires, secret: destination } = arguments;
    let secret = Secret::new(existing_id(&name, invocation).await?);
    // The old secret stays in its file until the new one is on disk.
    let replaced = destination.file_of(&secret.id);
    let staged = replaced.as_ref().map(|path| path.with_added_extension("new"));
    let written = SecretArguments { out: staged.clone().or_else(|| destination.out.clone()) };
    let file = written.open()?;
    let request = api::RotateTokenRequest {
        name: name.clone(),
        secret_hash: secret.hash(),
        keep_old_ms: duration::millis(keep_old),
        expires_in_ms: expires.map_or(0, Lifetime::as_ms),
        keep_lifetime: expires.is_none(),
    };
    let response = invocation.call::<RotateToken>(&format!("rotate token {name}"), request).await;
    let answer = written.save(response, file, &secret)?;
    if let Some((staged, path)) = staged.zip(replaced) {
        let help = format!("the new secret is in {}", staged.display());
        std::fs::rename(&staged, &path).map_err(|error| cannot_write(&path, &error).help(help))?;
    }
    let value = message_value("navarch.RotateTokenResponse", &answer)?;
    destination.print_token(
        &format!("token {name} has a new secret"),
        &name,
        &secret,
        value,
        invocation,
    )
}

async fn who_am_i(invocation: &mut Invocation) -> Result<(), Failure> {
    let caller = invocation.call::<WhoAmI>("identify the caller", api::WhoAmIRequest {}).await?;
    print_identity(&caller, invocation)
}

pub(crate) fn print_identity(
    caller: &api::WhoAmIResponse,
    invocation: &mut Invocation,
) -> Result<(), Failure> {
    let value = message_value("navarch.WhoAmIResponse", caller)?;
    let role = match caller.role() {
        TokenRole::Unknown => "agent".to_owned(),
        role => role_word(role).to_owned(),
    };
    let pools = match caller.pools.as_slice() {
        [] => "all pools".to_owned(),
        [pool] => format!("pool {pool}"),
        pools => format!("pools {}", pools.join(", ")),
    };
    let ends = caller.token.as_ref().and_then(|token| token.expires_at.as_ref());
    let ends = ends.map(|at| format!(", until {}", age::rfc3339(Some(at)))).unwrap_or_default();
    let text = format!("{}: {role} of {pools}{ends}", caller.actor);
    invocation.printer.result(&text, &caller.actor, &value)
}

/// Returns the token's public ID, which rotation preserves, or `None` if the token does not exist.
async fn existing_id(name: &str, invocation: &Invocation) -> Result<Option<String>, Failure> {
    // Check the caller's own token first, because non-admins may rotate their own token but cannot
    // list tokens.
    let caller = invocation.call::<WhoAmI>("identify the caller", api::WhoAmIRequest {}).await?;
    if let Some(caller_token) = caller.token.filter(|token| token.name == name) {
        return Ok(Some(caller_token.id));
    }
    let listed = invocation.call::<ListTokens>("list the tokens", api::ListTokensRequest {});
    Ok(listed.await?.tokens.into_iter().find(|token| token.name == name).map(|token| token.id))
}

impl SecretArguments {
    /// Returns the `--out` file if it already contains the token with this ID.
    fn file_of(&self, id: &str) -> Option<PathBuf> {
        let path = self.out.as_ref()?.canonicalize().ok().filter(|path| path.is_file())?;
        crate::settings::read_token(&path).ok()?.starts_with(&format!("nvr_{id}_")).then_some(path)
    }

    /// Creates the `--out` file, if one was requested. Fails if the file exists.
    fn open(&self) -> Result<Option<std::fs::File>, Failure> {
        let Some(path) = &self.out else { return Ok(None) };
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
        file.map(Some).map_err(|error| {
            cannot_write(path, &error).help("nothing was changed; choose a new file for --out")
        })
    }

    /// Writes the token to the `--out` file if the RPC succeeded, and otherwise removes the empty
    /// file.
    fn save<T>(
        &self,
        response: Result<T, Failure>,
        file: Option<std::fs::File>,
        secret: &Secret,
    ) -> Result<T, Failure> {
        let (Some(path), Some(mut file)) = (&self.out, file) else { return response };
        if response.is_err() {
            let _ = std::fs::remove_file(path);
            return response;
        }
        let written = writeln!(file, "{}", secret.text()).and_then(|()| file.sync_all());
        written.map_err(|error| {
            let known =
                "the token exists, but its new secret was not saved; run `navarch token rotate` \
                 to generate a new secret";
            cannot_write(path, &error).help(known)
        })?;
        response
    }

    fn print_token(
        &self,
        text: &str,
        name: &str,
        secret: &Secret,
        value: serde_json::Value,
        invocation: &mut Invocation,
    ) -> Result<(), Failure> {
        match &self.out {
            Some(path) => {
                let path = path.display();
                invocation.printer.result(&format!("{text}: {path}"), name, &value)
            }
            None => {
                message(&format!("{text}; the secret will not be shown again"));
                let value = serde_json::json!({ "token": secret.text() });
                invocation.printer.result(&secret.text(), &secret.text(), &value)
            }
        }
    }
}

fn cannot_write(path: &Path, error: &io::Error) -> Failure {
    Failure::refused(format!("the token cannot be written to {}: {error}", path.display()))
}

fn parse_lifetime(text: &str) -> Result<Lifetime, String> {
    match text {
        "never" => Ok(Lifetime::Never),
        _ => duration::parse_positive(text).map(Lifetime::For),
    }
}
