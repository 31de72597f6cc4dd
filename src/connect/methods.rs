use std::{collections::HashMap, fmt, sync::Arc};

use prost_reflect::{DescriptorPool, MessageDescriptor, MethodDescriptor};
use prost_types::method_options::IdempotencyLevel;
use thiserror::Error;

use super::json::Unknown;

/// The methods that clients can call, by path.
#[derive(Clone)]
pub struct MethodTable {
    methods: HashMap<String, Arc<Method>>,
    /// The path prefix of each service, such as `/navarch.ControlPlaneService/`.
    prefixes: Vec<String>,
}

/// The properties of an RPC method that the bridge needs.
#[derive(Clone, Debug)]
pub(super) struct Method {
    pub(super) shape: Shape,
    /// Whether the method has no side effects and may therefore be called with GET.
    pub(super) safe: bool,
    pub(super) unknown: Unknown,
    pub(super) check_json: JsonCheck,
    pub(super) input: MessageDescriptor,
    pub(super) output: MessageDescriptor,
}

/// A further check of a request that was sent as JSON, given its protobuf encoding.
type JsonCheck = fn(&[u8]) -> Result<(), tonic::Status>;

/// The streaming mode of an RPC method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    /// One request and one response.
    Unary,
    /// One request and a stream of responses.
    ServerStreaming,
    /// A stream of requests. Only gRPC serves these methods.
    ClientStreaming,
}

/// An error from building a [`MethodTable`].
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum MethodTableError {
    /// The bytes are not a complete protobuf descriptor set.
    #[error(
        "the protobuf descriptors cannot be read: {0}; they are compiled into the binary, so \
         rebuild it"
    )]
    Descriptors(#[from] prost_reflect::DescriptorError),
    /// A requested service is missing from the descriptors.
    #[error(
        "service {0} is in none of the protobuf descriptors; add its .proto file to proto/build.rs"
    )]
    UnknownService(String),
}

impl MethodTable {
    /// Builds the table for `services`, given by full name, from `descriptor_sets` (encoded
    /// `google.protobuf.FileDescriptorSet`s).
    ///
    /// # Errors
    ///
    /// Fails if a set cannot be decoded, or if no set describes one of the services.
    pub fn new(descriptor_sets: &[&[u8]], services: &[&str]) -> Result<Self, MethodTableError> {
        let mut pool = DescriptorPool::new();
        for set in descriptor_sets {
            pool.decode_file_descriptor_set(*set)?;
        }
        let mut table = Self { methods: HashMap::new(), prefixes: Vec::new() };
        for name in services {
            let service = pool
                .get_service_by_name(name)
                .ok_or_else(|| MethodTableError::UnknownService((*name).to_owned()))?;
            table.prefixes.push(format!("/{name}/"));
            for method in service.methods() {
                let path = format!("/{name}/{}", method.name());
                let method = Arc::new(Method::describe(&method));
                table.methods.insert(path, method);
            }
        }
        Ok(table)
    }

    /// Lets the JSON requests of the methods whose paths `is_lenient` selects have unknown fields.
    #[must_use]
    pub fn skipping_unknown_fields(mut self, is_lenient: fn(&str) -> bool) -> Self {
        for (_, method) in self.methods.iter_mut().filter(|(path, _)| is_lenient(path)) {
            Arc::make_mut(method).unknown = Unknown::Skip;
        }
        self
    }

    /// Adds a check of the JSON requests of the method at `path`.
    #[must_use]
    pub fn checking_json(mut self, path: &str, check: JsonCheck) -> Self {
        if let Some(method) = self.methods.get_mut(path) {
            Arc::make_mut(method).check_json = check;
        }
        self
    }

    pub(super) fn get(&self, path: &str) -> Option<&Arc<Method>> {
        self.methods.get(path)
    }

    /// Returns whether `path` belongs to one of the table's services, even if the method does not
    /// exist.
    pub(super) fn covers(&self, path: &str) -> bool {
        self.prefixes.iter().any(|prefix| path.starts_with(prefix))
    }
}

impl fmt::Debug for MethodTable {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("MethodTable")
            .field("methods", &self.methods.len())
            .field("services", &self.prefixes)
            .finish()
    }
}

impl Method {
    fn describe(method: &MethodDescriptor) -> Self {
        let shape = match (method.is_client_streaming(), method.is_server_streaming()) {
            (false, false) => Shape::Unary,
            (false, true) => Shape::ServerStreaming,
            (true, _) => Shape::ClientStreaming,
        };
        let level = method
            .method_descriptor_proto()
            .options
            .as_ref()
            .map(prost_types::MethodOptions::idempotency_level);
        Self {
            shape,
            safe: shape == Shape::Unary && level == Some(IdempotencyLevel::NoSideEffects),
            unknown: Unknown::Refuse,
            check_json: |_| Ok(()),
            input: method.input(),
            output: method.output(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SERVICES: [&str; 2] = ["navarch.ControlPlaneService", "navarch.OperatorService"];

    #[test]
    fn rpc_method_table_reads_streaming_mode_and_read_only_flag_from_protobuf_descriptors() {
        let table = MethodTable::new(&[navarch_proto::DESCRIPTORS], &SERVICES).unwrap();
        let of = |path: &str| table.get(path).map(|method| (method.shape, method.safe));
        let cases = [
            ("/navarch.ControlPlaneService/GetNode", Some((Shape::Unary, true))),
            ("/navarch.ControlPlaneService/RegisterNode", Some((Shape::Unary, false))),
            ("/navarch.OperatorService/WatchEvents", Some((Shape::ServerStreaming, false))),
            ("/navarch.ReplicaService/ListReplicas", None),
            ("/navarch.ControlPlaneService/", None),
        ];
        for (path, expected) in cases {
            assert_eq!(of(path), expected, "{path}");
        }
    }

    #[test]
    fn rpc_method_table_includes_methods_from_several_protobuf_descriptor_sets() {
        let sets = [navarch_proto::DESCRIPTORS, tonic_health::pb::FILE_DESCRIPTOR_SET];
        let table = MethodTable::new(&sets, &[SERVICES[0], "grpc.health.v1.Health"]).unwrap();
        assert!(table.get("/grpc.health.v1.Health/Check").is_some());
        assert!(table.covers("/navarch.ControlPlaneService/GetNode"));
    }

    #[test]
    fn method_table_rejects_unknown_service() {
        let error = MethodTable::new(&[navarch_proto::DESCRIPTORS], &["navarch.Nope"]).unwrap_err();
        assert!(error.to_string().contains("navarch.Nope"), "{error}");
    }
}
