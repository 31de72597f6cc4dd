use std::{io, path::PathBuf, sync::Arc, time::Duration};

use bytes::Bytes;
use thiserror::Error;
use tonic::{Code, Status};
use tonic_types::StatusExt as _;

/// An invalid client configuration.
#[derive(Debug, Error)]
pub enum ClientError {
    /// The list of replicas is empty.
    #[error("no replica is configured; set --server or NAVARCH_SERVER to host:port[,host:port...]")]
    NoEndpoints,
    /// The list of replicas exceeds the supported maximum.
    #[error("{given} replicas are configured, but at most {limit} are supported; list fewer")]
    TooManyEndpoints {
        /// Number of configured replicas.
        given: usize,
        /// Maximum supported number of replicas.
        limit: usize,
    },
    /// An endpoint is not a valid address.
    #[error(
        "invalid replica address {given:?}: {problem}; use a form like 10.0.0.1:50051 or \
         https://cp.example:50051"
    )]
    BadEndpoint {
        /// The endpoint as configured.
        given: String,
        /// Why the endpoint is invalid.
        problem: String,
    },
    /// The token is not a valid HTTP header value.
    #[error(
        "the token contains characters that are invalid in an HTTP header; check \
         NAVARCH_AUTH_TOKEN for line breaks"
    )]
    BadToken,
    /// A token would travel unencrypted to an endpoint that does not ask for that.
    #[error(
        "the token would be sent unencrypted to {endpoint}; write https://{endpoint} if the \
         replica has TLS, or http://{endpoint} to accept that"
    )]
    Plaintext {
        /// The endpoint without a scheme.
        endpoint: Arc<str>,
    },
    /// The CA file cannot be read or parsed.
    #[error("cannot read certificates from {path}: {problem}; set --ca-file to a PEM file")]
    CaFile {
        /// Path of the CA file.
        path: PathBuf,
        /// Why the CA file is unusable.
        problem: String,
    },
    /// An `https` endpoint is configured, but there is neither a `ca_file` nor a system CA bundle.
    #[error(
        "no system CA bundle found to verify {endpoint}; set --ca-file, or --insecure to skip \
         verification"
    )]
    NoAuthorities {
        /// The endpoint that requires TLS.
        endpoint: String,
    },
    /// The TLS library refused the configuration.
    #[error("TLS cannot be set up: {0}")]
    Tls(#[from] rustls::Error),
}

/// The reason why a call to the replica group failed.
#[derive(Clone, Debug, Error)]
pub enum CallError {
    /// A replica rejected the call with a non-retryable error.
    #[error("{message} ({}, from {endpoint})", code_name(*code))]
    Refused {
        /// The gRPC status code.
        code: Code,
        /// The replica's error message.
        message: String,
        /// The decoded `grpc-status-details-bin` header. Often empty.
        details: Bytes,
        /// The `host:port` of the replica that rejected the call.
        endpoint: Arc<str>,
    },
    /// No replica was reachable, or none had a leader, before the deadline.
    #[error(
        "no replica could serve the call within {waited:.1?}: {attempts} attempt(s) on \
         {endpoints}, last error: {last}{}",
        may_have_happened(repeat_as)
    )]
    Unreachable {
        /// Total time spent on the call.
        waited: Duration,
        /// The configured replicas, comma-separated.
        endpoints: String,
        /// Number of attempts.
        attempts: u32,
        /// The last attempt's replica and error.
        last: String,
        /// If the call was a write that may have taken effect, the request ID with which it can be
        /// retried safely.
        repeat_as: Option<String>,
    },
    /// A replica received the call but did not respond in time. A write may or may not have taken
    /// effect.
    #[error(
        "no answer within {waited:.1?}: {attempts} attempt(s) on {endpoints}, last error: {last}{}",
        may_have_happened(repeat_as)
    )]
    TimedOut {
        /// Total time spent on the call.
        waited: Duration,
        /// The configured replicas, comma-separated.
        endpoints: String,
        /// Number of attempts.
        attempts: u32,
        /// The last attempt's replica and error.
        last: String,
        /// If the call was a write that may have taken effect, the request ID with which it can be
        /// retried safely.
        repeat_as: Option<String>,
    },
    /// The response could not be decoded.
    #[error(
        "cannot decode the response from {endpoint}: {problem}; check that the address is a \
         Navarch replica"
    )]
    BadAnswer {
        /// The `host:port` of the server that responded.
        endpoint: Arc<str>,
        /// The decoding error.
        problem: String,
    },
    /// The request is larger than a replica accepts.
    #[error("the request has {size} bytes, the limit is {limit}; split it into smaller requests")]
    TooLarge {
        /// Encoded size of the request in bytes.
        size: usize,
        /// Maximum request size in bytes.
        limit: usize,
    },
    /// The request ID is not a valid HTTP header value.
    #[error(
        "request id {0:?} contains characters that are invalid in an HTTP header; use letters, \
         digits and dashes"
    )]
    BadRequestId(String),
}

/// Categories of call errors. Each corresponds to an exit code of the CLI.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Failure {
    /// The call was rejected or failed (exit code 1).
    Refused,
    /// The requested resource does not exist (exit code 3).
    NotFound,
    /// No replica is reachable, or the replica group has no leader (exit code 4).
    Unreachable,
    /// The call timed out (exit code 5).
    TimedOut,
    /// The token is invalid or lacks permission (exit code 6).
    NotAllowed,
}

impl CallError {
    /// Returns the error's category.
    pub fn failure(&self) -> Failure {
        match self {
            Self::Refused { code, .. } => match code {
                Code::NotFound => Failure::NotFound,
                Code::Unauthenticated | Code::PermissionDenied => Failure::NotAllowed,
                Code::Unavailable => Failure::Unreachable,
                Code::DeadlineExceeded => Failure::TimedOut,
                _ => Failure::Refused,
            },
            Self::Unreachable { .. } => Failure::Unreachable,
            Self::TimedOut { .. } => Failure::TimedOut,
            Self::BadAnswer { .. } | Self::TooLarge { .. } | Self::BadRequestId(_) => {
                Failure::Refused
            }
        }
    }

    /// Returns the retry delay that the replica requested in `google.rpc.RetryInfo`, if any.
    pub fn retry_after(&self) -> Option<Duration> {
        let Self::Refused { code, message, details, .. } = self else {
            return None;
        };
        let status = Status::with_details(*code, message.as_str(), details.clone());
        status.get_details_retry_info()?.retry_delay
    }

    /// Returns the gRPC status code that best matches this error.
    pub fn code(&self) -> Code {
        match self {
            Self::Refused { code, .. } => *code,
            Self::Unreachable { .. } => Code::Unavailable,
            Self::TimedOut { .. } => Code::DeadlineExceeded,
            Self::BadAnswer { .. } => Code::Internal,
            Self::TooLarge { .. } => Code::ResourceExhausted,
            Self::BadRequestId(_) => Code::InvalidArgument,
        }
    }

    /// Returns the status code's name in the Connect protocol, such as `not_found`.
    pub fn code_name(&self) -> &'static str {
        code_name(self.code())
    }
}

fn may_have_happened(repeat_as: &Option<String>) -> String {
    repeat_as.as_ref().map_or_else(String::new, |id| {
        format!("; the write may have taken effect (request id {id})")
    })
}

/// Returns a status code's name in the Connect protocol.
fn code_name(code: Code) -> &'static str {
    match code {
        Code::Ok => "ok",
        Code::Cancelled => "canceled",
        Code::Unknown => "unknown",
        Code::InvalidArgument => "invalid_argument",
        Code::DeadlineExceeded => "deadline_exceeded",
        Code::NotFound => "not_found",
        Code::AlreadyExists => "already_exists",
        Code::PermissionDenied => "permission_denied",
        Code::ResourceExhausted => "resource_exhausted",
        Code::FailedPrecondition => "failed_precondition",
        Code::Aborted => "aborted",
        Code::OutOfRange => "out_of_range",
        Code::Unimplemented => "unimplemented",
        Code::Internal => "internal",
        Code::Unavailable => "unavailable",
        Code::DataLoss => "data_loss",
        Code::Unauthenticated => "unauthenticated",
    }
}

/// The failure of one attempt. Another replica or a later attempt may still succeed.
#[derive(Clone, Debug, Error)]
pub(super) enum TryError {
    /// The connection failed, so the replica did not receive the call.
    #[error("{0}")]
    Connect(Arc<str>),
    /// The lookup of the replica's name has failed or not finished.
    #[error("{0}; check the name, and the name servers in /etc/resolv.conf")]
    Dns(Arc<str>),
    /// The replica refused the TLS handshake, because too many clients are connecting.
    #[error("the replica is overloaded and refused the connection; retry later")]
    Overloaded,
    /// The replica's certificate is not trusted. Retrying that replica cannot succeed.
    #[error("its certificate is not accepted ({0}): specify its CA certificate with --ca-file")]
    Untrusted(Arc<str>),
    /// The client and the replica disagree on whether to use TLS.
    #[error("{0}")]
    WrongScheme(&'static str),
    /// The connection was lost during the call.
    #[error("connection lost: {0}")]
    Broken(Arc<str>),
    /// The replica is temporarily unable to serve the call.
    #[error("{0}")]
    Unavailable(Arc<str>),
    /// The replica forwarded the call and does not know whether it was executed.
    #[error("{0}")]
    Unsure(Arc<str>),
    /// The attempt timed out.
    #[error("the replica gave no answer in time")]
    Silent,
}

impl From<io::Error> for TryError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::NotFound => Self::Dns(error.to_string().into()),
            _ => Self::Connect(error.to_string().into()),
        }
    }
}
