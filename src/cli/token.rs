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

use super::{
    duration,
    failure::Failure,
    invocation::Invocation,
    output::{age, message, message_value},
};

/// `navarch token ...`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum TokenCommand {
    /// Make a token for a person or a program
    Create(CreateArguments),
    /// List the tokens, without their secrets
    List,
    /// Say who you are to the group, and what you may do
    Whoami,
    /// Give a token another secret
    Rotate(RotateArguments),
    /// Admit nobody by a token any more
    Revoke {
        /// Whose
        name: String,
        /// Why, for the journal
        #[arg(long, default_value = "")]
        reason: String,
    },
}

/// `navarch token create NAME`
#[derive(Clone, Debug, Args)]
pub(crate) struct CreateArguments {
    /// Whom the journal names
    name: String,
    /// What it admits to
    #[arg(long, value_enum)]
    role: RoleChoice,
    /// A pool that it admits to, instead of all; repeat for more
    #[arg(long = "pool", value_name = "POOL")]
    pools: Vec<String>,
    /// With --role join: the ids of the machines that may join with it, with `*` for any text [default: any]
    #[arg(long, value_name = "PATTERN", default_value = "", hide_default_value = true)]
    nodes: String,
    /// With --role join: how many machines may join with it [default: any number]
    #[arg(long, value_name = "N", default_value_t = 0, hide_default_value = true)]
    uses: u32,
    /// When it ends, like 30d, or `never`
    #[arg(long, value_name = "DURATION", default_value = "90d", value_parser = parse_lifetime)]
    expires: Lifetime,
    #[command(flatten)]
    secret: SecretArguments,
}

/// `navarch token rotate NAME`
#[derive(Clone, Debug, Args)]
pub(crate) struct RotateArguments {
    /// Whose
    name: String,
    /// How long the old secret still admits
    #[arg(long, value_name = "DURATION", default_value = "24h", value_parser = duration::parse)]
    keep_old: Duration,
    /// When it ends, like 30d, or `never` [default: it lives as long as it was to]
    #[arg(long, value_name = "DURATION", value_parser = parse_lifetime)]
    expires: Option<Lifetime>,
    #[command(flatten)]
    secret: SecretArguments,
}

#[derive(Clone, Debug, Args)]
struct SecretArguments {
    /// The file that it is written to, for your eyes alone; without it the token is printed
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug)]
enum Lifetime {
    Never,
    For(Duration),
}

impl Lifetime {
    /// 0: for ever.
    fn as_ms(self) -> u64 {
        match self {
            Self::Never => 0,
            Self::For(time) => duration::millis(time),
        }
    }
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum RoleChoice {
    /// Reads.
    Viewer,
    /// Changes the fleet.
    Operator,
    /// Changes the group and its tokens.
    Admin,
    /// Registers new machines, whose agents then have secrets of their own.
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

/// A secret that was made here; only its hash leaves this process.
struct Secret {
    id: String,
    secret: String,
}

impl Secret {
    fn new(id: Option<String>) -> Self {
        let (public, secret): ([u8; 6], [u8; 32]) = (rand::random(), rand::random());
        Self { id: id.unwrap_or_else(|| hex(&public)), secret: hex(&secret) }
    }

    fn hash(&self) -> Vec<u8> {
        blake3::hash(self.secret.as_bytes()).as_bytes().to_vec()
    }

    fn text(&self) -> String {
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
    let CreateArguments { name, role, pools, nodes, uses, expires, secret: how } = arguments;
    let secret = Secret::new(None);
    // Before anybody is admitted by it: a token that cannot be kept is of no use.
    let file = how.open()?;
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
    let made = invocation.call::<CreateToken>(&format!("make token {name}"), request).await;
    let answer = how.kept(made, file, &secret)?;
    let value = message_value("navarch.CreateTokenResponse", &answer)?;
    how.tell(&format!("token {name} is made"), (&name, &secret), value, invocation)
}

async fn rotate(arguments: RotateArguments, invocation: &mut Invocation) -> Result<(), Failure> {
    let RotateArguments { name, keep_old, expires, secret: how } = arguments;
    let secret = Secret::new(known_id(&name, invocation).await?);
    let file = how.open()?;
    let request = api::RotateTokenRequest {
        name: name.clone(),
        secret_hash: secret.hash(),
        keep_old_ms: duration::millis(keep_old),
        expires_in_ms: expires.map_or(0, Lifetime::as_ms),
        keep_lifetime: expires.is_none(),
    };
    let made = invocation.call::<RotateToken>(&format!("change token {name}"), request).await;
    let answer = how.kept(made, file, &secret)?;
    let value = message_value("navarch.RotateTokenResponse", &answer)?;
    how.tell(&format!("token {name} has another secret"), (&name, &secret), value, invocation)
}

async fn who_am_i(invocation: &mut Invocation) -> Result<(), Failure> {
    let caller = invocation.call::<WhoAmI>("ask who calls", api::WhoAmIRequest {}).await?;
    let value = message_value("navarch.WhoAmIResponse", &caller)?;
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

/// The public part of a token, which a change of its secret leaves as it is; none: there is no such token.
async fn known_id(name: &str, invocation: &Invocation) -> Result<Option<String>, Failure> {
    // Only an admin can list the tokens, and everybody can change their own.
    let caller = invocation.call::<WhoAmI>("ask who calls", api::WhoAmIRequest {}).await?;
    if let Some(own) = caller.token.filter(|token| token.name == name) {
        return Ok(Some(own.id));
    }
    let listed = invocation.call::<ListTokens>("list the tokens", api::ListTokensRequest {});
    Ok(listed.await?.tokens.into_iter().find(|token| token.name == name).map(|token| token.id))
}

impl SecretArguments {
    /// The file that the token goes to, which must not be there yet.
    fn open(&self) -> Result<Option<std::fs::File>, Failure> {
        let Some(path) = &self.out else { return Ok(None) };
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
        file.map(Some).map_err(|error| cannot_write(path, &error))
    }

    /// Writes the token once the group knows it; a file without one is removed again.
    fn kept<T>(
        &self,
        made: Result<T, Failure>,
        file: Option<std::fs::File>,
        secret: &Secret,
    ) -> Result<T, Failure> {
        let (Some(path), Some(mut file)) = (&self.out, file) else { return made };
        if made.is_err() {
            let _ = std::fs::remove_file(path);
            return made;
        }
        let written = writeln!(file, "{}", secret.text()).and_then(|()| file.sync_all());
        written.map_err(|error| {
            let known =
                "the group knows the token already: `navarch token rotate` gives it a secret anew";
            cannot_write(path, &error).help(known)
        })?;
        made
    }

    fn tell(
        &self,
        text: &str,
        (name, secret): (&str, &Secret),
        value: serde_json::Value,
        invocation: &mut Invocation,
    ) -> Result<(), Failure> {
        match &self.out {
            Some(path) => {
                let path = path.display();
                invocation.printer.result(&format!("{text}: {path}"), name, &value)
            }
            None => {
                message(&format!("{text}; it is shown this once"));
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

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
