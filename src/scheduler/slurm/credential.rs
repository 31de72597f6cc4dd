use std::path::PathBuf;

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use navarch_host::{Environment, FileLimit};
use ring::hmac;
use secrecy::{SecretString, zeroize::Zeroizing};
use serde_json::json;

/// The lifetime of a token that Navarch signs, in seconds. It covers one request and minutes of
/// clock skew.
const VALID_S: u64 = 600;

/// The credential for authenticating to slurmrestd.
pub enum SlurmCredential {
    /// The path of Slurm's signing key (`jwt_key` in `AuthAltParameters`), with which Navarch signs
    /// its tokens.
    KeyFile(PathBuf),
    /// The name of an environment variable that holds a token from `scontrol token`.
    TokenVariable(String),
    /// The path of a file with such a token. It is read for each request, so that it can be renewed.
    TokenFile(PathBuf),
}

impl SlurmCredential {
    /// Returns a token for one request as `user`.
    pub(super) fn token(
        &self,
        user: &str,
        now_ms: u64,
        environment: &Environment,
    ) -> Result<SecretString, String> {
        match self {
            Self::KeyFile(path) => {
                let key = FileLimit::DEFAULT.read(path).map(Zeroizing::new).map_err(|error| {
                    let path = path.display();
                    format!(
                        "cannot read the key {path}: {error}; copy the file that `jwt_key` \
                         points to in Slurm's AuthAltParameters"
                    )
                })?;
                Ok(sign(&key, user, now_ms / 1_000))
            }
            Self::TokenVariable(name) => {
                given(&environment(name).unwrap_or_default()).ok_or_else(|| {
                    format!(
                        "the environment variable {name} is unset or empty; set it to the output \
                         of `scontrol token`"
                    )
                })
            }
            Self::TokenFile(path) => {
                let (text, path) = (FileLimit::DEFAULT.read_text(path), path.display());
                let remedy = "write the output of `scontrol token` to it";
                let text = text.map(Zeroizing::new);
                given(&text.map_err(|error| format!("cannot read {path}: {error}; {remedy}"))?)
                    .ok_or_else(|| format!("the token file {path} is empty; {remedy}"))
            }
        }
    }
}

/// Returns the token in a text, which may have the prefix that `scontrol token` prints.
fn given(text: &str) -> Option<SecretString> {
    let token = text.trim().trim_start_matches("SLURM_JWT=");
    (!token.is_empty()).then(|| SecretString::from(token))
}

/// Signs an HS256 token with the user in the `sun` claim. Source: "JSON Web Tokens (JWT)
/// Authentication", Slurm documentation.
fn sign(key: &[u8], user: &str, now_s: u64) -> SecretString {
    let part = |value: serde_json::Value| URL_SAFE_NO_PAD.encode(value.to_string());
    let head = part(json!({ "alg": "HS256", "typ": "JWT" }));
    let claims = part(json!({ "iat": now_s, "exp": now_s + VALID_S, "sun": user }));
    let signed = format!("{head}.{claims}");
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), signed.as_bytes());
    SecretString::from(format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature)))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use secrecy::ExposeSecret as _;

    use super::*;

    #[test]
    fn token_file_is_read_for_each_request() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let credential = SlurmCredential::TokenFile(file.path().to_owned());
        let environment: Environment = Arc::new(|_| None);
        assert!(credential.token("root", 0, &environment).unwrap_err().contains("is empty"));
        for token in ["first", "renewed"] {
            std::fs::write(file.path(), format!("SLURM_JWT={token}\n")).unwrap();
            assert_eq!(credential.token("root", 0, &environment).unwrap().expose_secret(), token);
        }
    }

    #[test]
    fn slurm_token_has_user_claim_and_valid_signature() {
        let token = sign(b"key", "root", 1_700_000_000);
        let parts: Vec<&str> = token.expose_secret().split('.').collect();
        let claims = URL_SAFE_NO_PAD.decode(parts[1]).unwrap();
        let claims: serde_json::Value = serde_json::from_slice(&claims).unwrap();
        assert_eq!(claims, json!({ "iat": 1_700_000_000, "exp": 1_700_000_600, "sun": "root" }));
        let signature = URL_SAFE_NO_PAD.decode(parts[2]).unwrap();
        let signed = format!("{}.{}", parts[0], parts[1]);
        let verified = |key: &[u8]| {
            let key = hmac::Key::new(hmac::HMAC_SHA256, key);
            hmac::verify(&key, signed.as_bytes(), &signature).is_ok()
        };
        assert!(verified(b"key") && !verified(b"another"));
    }

    #[test]
    fn slurm_token_environment_variable_may_contain_scontrol_output_but_must_not_be_blank() {
        let of = |text: &'static str| {
            let environment: Environment = Arc::new(move |_| Some(text.to_owned()));
            let token = SlurmCredential::TokenVariable("JWT".into()).token("root", 0, &environment);
            token.map(|token| token.expose_secret().to_owned())
        };
        assert_eq!(of("SLURM_JWT=a.b.c\n").unwrap(), "a.b.c");
        assert_eq!(of("a.b.c").unwrap(), "a.b.c");
        assert!(of(" ").unwrap_err().contains("scontrol token"));
    }
}
