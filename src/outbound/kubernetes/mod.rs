//! A Kubernetes cluster's address and credentials.
//!
//! `kube` 5.3 has similar code, which Navarch cannot use:
//!
//! | item | what `kube` does |
//! |---|---|
//! | [`CredentialProgram`] | runs a plugin with no limit on time or output, and never renews a token that has no expiry |
//! | [`Token`] | prefers `token` to `tokenFile`, and keeps the file's final newline, which is invalid in a header |
//! | [`Access::of_pod`] | reads the process's environment, and requires the port variable and the namespace file |
//! | [`Access::of_file`] | reads files of any size, and rejects a kubeconfig if an unused key is invalid |
//!
//! A dependency on `kube` would also make every user of this crate wait for `k8s-openapi` to compile.

mod access;
mod checks;
mod credential_program;
mod ignored_keys;
mod secrets;

pub use self::{
    access::{Access, POD_FILES, Token},
    checks::{check_client_certificate, parse_untyped, unsupported_key},
    credential_program::{ClientCertificate, Credential, CredentialProgram},
    ignored_keys::IgnoredKeys,
    secrets::{SecretData, Secrets},
};
