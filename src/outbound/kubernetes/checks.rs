use rustls::{
    pki_types::{CertificateDer, pem::PemObject as _},
    server::ParsedCertificate,
};

/// The maximum number of characters of a kubeconfig key that a message quotes.
const KEY_LIMIT: usize = 32;

/// Returns the part of a kubeconfig key that a message may quote. If the space after a colon is
/// missing, a secret value becomes part of the YAML key.
pub(super) fn quotable(key: &str) -> String {
    let is_plain =
        |character: &char| character.is_ascii_alphanumeric() || "-_./".contains(*character);
    key.chars().take_while(is_plain).take(KEY_LIMIT).collect()
}

/// Returns the error message for an unsupported key without which Navarch cannot connect.
pub(super) fn unsupported_key(section: &str, key: &str) -> String {
    let key = quotable(key);
    let remedy = match key.as_str() {
        "insecure-skip-tls-verify" => "set certificate-authority for the cluster instead",
        "auth-provider" | "username" | "password" => {
            "use a token, a client certificate or an `exec` plugin instead"
        }
        _ => "remove it",
    };
    format!("{key} is not supported in the kubeconfig's {section}; {remedy}")
}

/// Checks that the first certificate in `pem` can be used as a client certificate.
///
/// # Errors
///
/// Returns a message with the remedy if it cannot.
pub(super) fn check_client_certificate(pem: &[u8]) -> Result<(), String> {
    let problem = match CertificateDer::from_pem_slice(pem) {
        Err(_) => "is not in PEM format",
        Ok(certificate) => match ParsedCertificate::try_from(&certificate) {
            Ok(_) => return Ok(()),
            // rustls has no error variant for an unsupported certificate version, so its text is
            // matched. That text is replaced, because it blames the peer's certificate.
            Err(error) if error.to_string().contains("UnsupportedCertVersion") => {
                "is an X.509 version 1 certificate, which is not supported"
            }
            Err(_) => "cannot be parsed",
        },
    };
    Err(format!(
        "the client-certificate {problem}; issue a version 3 certificate, for example with a \
         CertificateSigningRequest, or use a token"
    ))
}
