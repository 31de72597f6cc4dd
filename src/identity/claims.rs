//! Validates the claims of a signed ID token (OpenID Connect Core, 3.1.3.7), and finds the access
//! rule that matches the user.

use std::collections::BTreeSet;

use navarch_outbound::quote;
use navarch_proto::fleet::{AccessRule, Issuer};
use navarch_util::one_line;
use serde_json::Value;
use tonic::Status;

/// The tolerated difference between the provider's clock and the replica's.
const LEEWAY_MS: u64 = 120_000;
/// The maximum age of an ID token. It bounds how long a used token must be remembered to prevent
/// replay.
const MAX_AGE_MS: u64 = 86_400_000;

/// A verified user.
#[derive(Debug)]
pub struct User {
    /// The user's name, in the form `ISSUER/NAME`.
    pub name: String,
    /// The user's permanent ID at the provider.
    pub subject: String,
    /// The rule that grants the user's role.
    pub rule: AccessRule,
    /// Identifies the ID token, so that it is accepted only once.
    pub token_id: String,
    /// How much longer the ID token would be accepted.
    pub valid_for_ms: u64,
}

pub(crate) struct Expected<'a> {
    pub(crate) issuer: &'a Issuer,
    pub(crate) iss: &'a str,
    pub(crate) nonce: Option<String>,
    pub(crate) now_ms: u64,
}

impl Expected<'_> {
    pub(crate) fn user(&self, token: &str, claims: &Value) -> Result<User, Status> {
        self.check_parties(claims)?;
        let valid_for_ms = self.remaining_ms(claims)?;
        let text = |name| claim(claims, name).as_str().filter(|text| !text.is_empty());
        let subject = text("sub").ok_or_else(|| wrong(claims, "sub", "the user's ID"))?;
        let name = one_line(text(&self.issuer.name_claim).unwrap_or(subject));
        let rules = &self.issuer.rules;
        let Some(rule) = rules.iter().find(|rule| has(claim(claims, &rule.claim), &rule.has))
        else {
            let values: BTreeSet<_> =
                rules.iter().map(|rule| describe(claims, &rule.claim)).collect();
            return Err(Status::permission_denied(format!(
                "no rule of identity.issuers.{} grants {} a role ({}); ask an admin for access",
                self.issuer.name,
                quote(name.as_bytes()),
                Vec::from_iter(values).join(", ")
            )));
        };
        // The token's ID excludes the signature, because with ECDSA the same claims can have a
        // second valid signature.
        let signed = token.rsplit_once('.').map_or(token, |(signed, _)| signed);
        Ok(User {
            name: format!("{}/{name}", self.issuer.name),
            subject: subject.to_owned(),
            rule: rule.clone(),
            token_id: blake3::hash(signed.as_bytes()).to_hex()[..24].to_owned(),
            valid_for_ms,
        })
    }

    fn check_parties(&self, claims: &Value) -> Result<(), Status> {
        let audience = &self.issuer.audience;
        // Google may omit `https://` from the issuer claim. Source: "Validating an ID token" in its
        // OpenID Connect guide.
        let is_google =
            self.iss == "https://accounts.google.com" && claims["iss"] == "accounts.google.com";
        if claims["iss"] != self.iss && !is_google {
            return Err(wrong(claims, "iss", self.iss));
        }
        if !has(&claims["aud"], audience) {
            return Err(wrong(claims, "aud", audience));
        }
        let is_shared = claims["aud"].as_array().is_some_and(|all| all.len() > 1);
        if is_shared && claims["azp"] != *audience {
            return Err(wrong(
                claims,
                "azp",
                &format!("{audience}, because the token has several audiences"),
            ));
        }
        if self.nonce.as_ref().is_some_and(|nonce| claims["nonce"] != *nonce) {
            return Err(wrong(claims, "nonce", "the nonce of this sign-in"));
        }
        Ok(())
    }

    fn remaining_ms(&self, claims: &Value) -> Result<u64, Status> {
        #[expect(clippy::cast_possible_truncation, reason = "the cast saturates")]
        let ms = |name| {
            claims[name]
                .as_f64()
                .map(|seconds| (seconds * 1e3) as u64)
                .ok_or_else(|| wrong(claims, name, "a time"))
        };
        let not_before = if claims["nbf"].is_null() { 0 } else { ms("nbf")? };
        if ms("iat")?.max(not_before) > self.now_ms + LEEWAY_MS {
            return Err(Status::unauthenticated(
                "the ID token is not valid yet; compare the provider's clock with the leader's",
            ));
        }
        let end = ms("exp")?.min(ms("iat")? + MAX_AGE_MS) + LEEWAY_MS;
        end.checked_sub(self.now_ms).ok_or_else(|| {
            Status::unauthenticated("the ID token has expired or is over a day old; get a new one")
        })
    }
}

/// Returns a claim by its name or its dotted path. An email address that the provider marks as
/// unverified counts as missing, because the user could have entered any address.
fn claim<'a>(claims: &'a Value, name: &str) -> &'a Value {
    if name == "email" && has(&claims["email_verified"], "false") {
        return &Value::Null;
    }
    claims.get(name).unwrap_or_else(|| name.split('.').fold(claims, |object, key| &object[key]))
}

fn has(claim: &Value, wanted: &str) -> bool {
    match claim {
        Value::String(text) => text == wanted,
        Value::Array(items) => items.iter().any(|item| has(item, wanted)),
        Value::Bool(_) | Value::Number(_) => {
            wanted.parse::<Value>().is_ok_and(|value| value == *claim)
        }
        Value::Null | Value::Object(_) => false,
    }
}

fn describe(claims: &Value, name: &str) -> String {
    match claim(claims, name) {
        Value::Null if !claims[name].is_null() => format!("`{name}` is not verified"),
        // `_claim_names` lists claims that the provider omitted from the token. Source: "Groups
        // overage claim" in the token claims reference of Microsoft Entra ID.
        Value::Null if !claims["_claim_names"][name].is_null() => {
            format!(
                "`{name}` was left out by the identity provider, for example because it has too \
                 many values"
            )
        }
        Value::Null => format!("`{name}` is missing"),
        value => format!("`{name}` is {}", quote(value.to_string().as_bytes())),
    }
}

fn wrong(claims: &Value, name: &str, expected: &str) -> Status {
    Status::unauthenticated(format!(
        "the ID token's claim {}; expected {expected}",
        describe(claims, name)
    ))
}
