//! The `identity` block: OpenID Connect providers, and the roles of their users.

use navarch_fleet::{limits::MAX_TOKEN_POOLS, role_word};
use navarch_proto::{
    api::TokenRole,
    fleet::{AccessRule, Issuer, Settings},
};

use crate::{
    key::{
        block::keys,
        field::Field,
        leaves::Leaves,
        types::{require, required_text, text, texts, variable},
    },
    syntax::{names::check_name, section::Section},
};

const ROLES: [TokenRole; 3] = [TokenRole::Viewer, TokenRole::Operator, TokenRole::Admin];
const MAX_ISSUERS: usize = 16;

keys! {
    /// Only admins can change this block.
    pub(crate) static IDENTITY: Settings = "identity" {
        /// Up to 16 OpenID Connect providers, by name.
        issuers: ISSUER.named(|one| &one.name).read(read_issuers) => issuers;
    }

    /// An OpenID Connect provider. Any change ends the sessions of its users.
    pub(crate) static ISSUER: Issuer = "issuer".check(add_openid_scope) {
        /// The issuer URL. It must use HTTPS, except on loopback.
        url: required_text("https://id.example").valid(check_issuer_url) => url;
        /// The client ID of Navarch at the provider.
        audience: required_text("navarch") => audience;
        /// The environment variable with the client secret, on every replica. Default: a public
        /// client.
        client_secret_env: variable() => client_secret_env;
        /// The absolute path of a PEM file on every replica. Default: the system's CAs.
        ca_file: text().valid(check_absolute) => ca_file;
        /// The claim that names a user in the event log. If it is missing, `sub` is used.
        name: text().default("email".into()) => name_claim;
        /// The scopes to request besides `openid`.
        scopes: texts().default(vec!["email".into(), "profile".into()]).shown(|all| all.join(" "))
            => scopes;
        /// The first rule that matches decides. Without a match, the user is refused.
        rules: ACCESS_RULE.list()
            .required("[{claim: groups, has: gpu-admins, role: admin}]", Vec::is_empty) => rules;
    }

    /// Grants a role.
    pub(crate) static ACCESS_RULE: AccessRule = "access-rule".check(check_pools).summary(summarize)
    {
        /// A claim of the ID token. `a.b` also finds `b` in the object `a`.
        claim: required_text("groups").summarized() => claim;
        /// The claim's value, or one of its items.
        has: required_text("gpu-admins").summarized() => has;
        /// The role to grant.
        role: role().required("viewer").keeps_zero().summarized() => role;
        /// The pools of a viewer or an operator. Default: all.
        pools: texts().summarized() => pools;
    }
}

fn read_issuers(identity: &Section<'_>, key: &str, issuers: &mut Vec<Issuer>) {
    let Some(block) = identity.free_section(key) else { return };
    if block.entries().count() > MAX_ISSUERS {
        let message = format!("has too many issuers; the limit is {MAX_ISSUERS}");
        identity.report.problem(&identity.path, identity.at.clone(), message);
    }
    for name in block.entries().map(|entry| &entry.key) {
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
        if !(1..=32).contains(&name.len()) || !name.chars().all(is_plain) {
            block.problem(
                name,
                "an issuer's name must consist of 1 to 32 letters, digits, `-` and `_`",
            );
        }
        if !block.has(name) {
            block.missing(name, "{url: ..., audience: ..., rules: [...]}");
        }
        let issuer = Issuer { name: name.clone(), ..Issuer::default() };
        issuers.extend(ISSUER.open(&block, name).map(|section| ISSUER.read_over(&section, issuer)));
    }
    issuers.sort_by(|left, right| left.name.cmp(&right.name));
}

/// Returns whether traffic to `url` is safe from eavesdropping, because it uses HTTPS or loopback.
pub fn is_protected_url(url: &str) -> bool {
    let Ok(uri) = url.parse::<http::Uri>() else { return false };
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    let is_local =
        host == "localhost" || host.parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_loopback());
    !url.contains('@')
        && (uri.scheme_str() == Some("https") || (uri.scheme_str() == Some("http") && is_local))
}

fn check_issuer_url(url: &str) -> Result<(), String> {
    require(
        is_protected_url(url) && !url.contains(['?', '#']) && !url.contains("/.well-known/"),
        "expected the OIDC provider's issuer URL, which starts with https:// and has no query, \
         password or /.well-known/ part",
    )
}

fn check_absolute(path: &str) -> Result<(), String> {
    let message = "expected an absolute path, because every replica reads the file";
    require(path.starts_with('/'), message)
}

fn add_openid_scope(_: &Section<'_>, issuer: &mut Issuer) {
    if !issuer.scopes.iter().any(|scope| scope == "openid") {
        issuer.scopes.insert(0, "openid".to_owned());
    }
}

fn role() -> Field<i32> {
    let read = |rule: &Section<'_>, key: &str| {
        let word = rule.choice(key, &ROLES.map(role_word))?;
        ROLES.into_iter().find(|role| role_word(*role) == word).map(i32::from)
    };
    let show = |role: &i32| role_word(TokenRole::try_from(*role).unwrap_or_default()).to_owned();
    Field::new(&ROLES.map(role_word).join(","), read, show)
}

fn check_pools(rule: &Section<'_>, parsed: &mut AccessRule) {
    let (role, pools) = (parsed.role(), &parsed.pools);
    // An empty `pools` list, which a template may generate, must not grant access to every pool.
    if rule.entries().any(|entry| entry.key == "pools")
        && !(1..=MAX_TOKEN_POOLS).contains(&pools.len())
    {
        rule.problem(
            "pools",
            format!(
                "expected 1 to {MAX_TOKEN_POOLS} pools; omit the key to grant the role in all \
                 pools"
            ),
        );
    } else if role == TokenRole::Admin && !pools.is_empty() {
        rule.problem("pools", "an admin cannot be limited to pools; use `role: operator`");
    } else if let Err(message) = pools.iter().try_for_each(|pool| check_name(pool)) {
        rule.problem("pools", message);
    }
}

fn summarize(rule: &AccessRule, path: &str, leaves: &mut Leaves) {
    let AccessRule { claim, has, pools, .. } = rule;
    let pools = if pools.is_empty() { "all pools".to_owned() } else { pools.join(", ") };
    leaves.put(path, format!("{} of {pools} if {claim} has `{has}`", role_word(rule.role())));
}
