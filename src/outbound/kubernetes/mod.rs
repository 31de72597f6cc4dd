//! A Kubernetes cluster's address and credentials.

mod access;
mod checks;
mod credential_program;

pub use self::{
    access::{Access, POD_FILES, Token},
    checks::{check_client_certificate, unsupported_key},
    credential_program::{ClientCertificate, Credential, CredentialProgram},
};
