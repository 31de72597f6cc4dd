//! A Kubernetes cluster's address and credentials.

mod access;
mod credential_program;

pub use self::{
    access::{Access, Token},
    credential_program::CredentialProgram,
};
