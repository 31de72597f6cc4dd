//! A Kubernetes cluster's address and credentials.

mod access;
mod checks;
mod credential_program;
mod ignored_keys;

pub use self::{
    access::{Access, POD_FILES, Token},
    checks::{check_client_certificate, parse_untyped, unsupported_key},
    credential_program::{ClientCertificate, Credential, CredentialProgram},
    ignored_keys::IgnoredKeys,
};
