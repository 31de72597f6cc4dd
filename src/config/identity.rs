//! The `identity` block: OpenID Connect providers, and the roles of their users.

use navarch_fleet::{limits::MAX_TOKEN_POOLS, role_word};
use navarch_proto::{
    api::TokenRole,
    fleet::{AccessRule, Issuer},
};

use super::{
    leaves::Leaves,
    providers::{check_name, variable},
    section::Section,
};

pub(super) const KEYS: [&str; 7] =
    ["url", "audience", "client_secret_env", "ca_file", "name", "scopes", "rules"];
pub(super) const RULE_KEYS: [&str; 4] = ["claim", "has", "role", "pools"];
const ROLES: [TokenRole; 3] = [TokenRole::Viewer, TokenRole::Operator, TokenRole::Admin];
const MAX_ISSUERS: usize = 16;

pub(super) fn read(file: &Section<'_>) -> Vec<Issuer> {
    let block = file.section("identity", &["issuers"]).and_then(|one| one.free_section("issuers"));
    let Some(block) = block else { return Vec::new() };
    if block.entries().count() > MAX_ISSUERS {
        file.problem("identity", format!("has too many issuers; the limit is {MAX_ISSUERS}"));
    }
    let mut issuers = Vec::new();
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
        issuers.extend(block.section(name, &KEYS).map(|section| read_issuer(&section, name)));
    }
    issuers.sort_by(|left, right| left.name.cmp(&right.name));
    issuers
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

fn read_issuer(section: &Section<'_>, name: &str) -> Issuer {
    let url = section.required_text("url", "https://id.example").unwrap_or_default();
    if !url.is_empty()
        && (!is_protected_url(&url) || url.contains(['?', '#']) || url.contains("/.well-known/"))
    {
        let message = "expected the OIDC provider's issuer URL, which starts with https:// and has \
                       no query, password or /.well-known/ part";
        section.problem("url", message);
    }
    let rules: Vec<_> = section.sections("rules", &RULE_KEYS).iter().map(read_rule).collect();
    if rules.is_empty() {
        section.missing("rules", "[{claim: groups, has: gpu-admins, role: admin}]");
    }
    let text = |key| section.text(key).filter(|text| !text.is_empty());
    let mut scopes =
        section.texts("scopes").unwrap_or_else(|| vec!["email".to_owned(), "profile".to_owned()]);
    if !scopes.iter().any(|scope| scope == "openid") {
        scopes.insert(0, "openid".to_owned());
    }
    if text("ca_file").is_some_and(|path| !path.starts_with('/')) {
        section
            .problem("ca_file", "expected an absolute path, because every replica reads the file");
    }
    Issuer {
        name: name.to_owned(),
        url,
        audience: section.required_text("audience", "navarch").unwrap_or_default(),
        client_secret_env: variable(section, "client_secret_env"),
        ca_file: text("ca_file").unwrap_or_default(),
        name_claim: text("name").unwrap_or_else(|| "email".to_owned()),
        scopes,
        rules,
    }
}

fn read_rule(rule: &Section<'_>) -> AccessRule {
    if !rule.has("role") {
        rule.missing("role", "viewer");
    }
    let word = rule.choice("role", &ROLES.map(role_word)).unwrap_or_default();
    let role = ROLES.into_iter().find(|role| role_word(*role) == word).unwrap_or_default();
    let pools = rule.texts("pools").unwrap_or_default();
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
    AccessRule {
        claim: rule.required_text("claim", "groups").unwrap_or_default(),
        has: rule.required_text("has", "gpu-admins").unwrap_or_default(),
        role: role.into(),
        pools,
    }
}

pub(super) fn add_leaves(leaves: &mut Leaves, issuers: &[Issuer]) {
    for issuer in issuers {
        let mut put = |key: &str, value: &str| {
            leaves.put(format!("identity.issuers.{}.{key}", issuer.name), value)
        };
        put("url", &issuer.url);
        put("audience", &issuer.audience);
        put("client_secret_env", &issuer.client_secret_env);
        put("ca_file", &issuer.ca_file);
        put("name", &issuer.name_claim);
        put("scopes", &issuer.scopes.join(" "));
        for (at, rule) in issuer.rules.iter().enumerate() {
            let AccessRule { claim, has, pools, .. } = rule;
            let pools = if pools.is_empty() { "all pools".to_owned() } else { pools.join(", ") };
            put(
                &format!("rules[{at}]"),
                &format!("{} of {pools} if {claim} has `{has}`", role_word(rule.role())),
            );
        }
    }
}
