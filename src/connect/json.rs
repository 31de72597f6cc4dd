use std::{fmt::Display, slice, str};

use bytes::{BufMut as _, Bytes, BytesMut};
use navarch_util::{abridged, escape_unprintable};
use prost::Message as _;
use prost_reflect::{
    DeserializeOptions, DynamicMessage, Kind, MessageDescriptor, SerializeOptions, Value,
};
use tonic::Status;

/// What happens to the unknown fields and enum values of a JSON request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unknown {
    /// The request is refused, because the field may be a safeguard or a filter. This is the
    /// default of "ProtoJSON Format" in the Protocol Buffers documentation.
    Refuse,
    /// They are skipped, so that a newer client can call an older replica.
    Skip,
}

/// The longest quotation of the parser's error, which contains the caller's text.
const MAX_ERROR_BYTES: usize = 300;

/// Responses use `lowerCamelCase` names, write 64-bit integers as strings, and omit default values.
const RESPONSE: SerializeOptions = SerializeOptions::new();

/// Converts a JSON request to protobuf and appends it to `out`.
pub(super) fn to_protobuf(
    json: &[u8],
    descriptor: &MessageDescriptor,
    unknown: Unknown,
    out: &mut BytesMut,
) -> Result<(), Status> {
    let name = descriptor.full_name();
    if json.is_empty() {
        return Err(Status::invalid_argument(format!(
            "the body is empty, but a JSON object of {name} is required; send at least {{}}"
        )));
    }
    if let Err(error) = str::from_utf8(json) {
        return Err(Status::invalid_argument(format!(
            "the body is not UTF-8: bad byte at offset {}; JSON must be UTF-8",
            error.valid_up_to()
        )));
    }
    let invalid = |error: &dyn Display| {
        let error = error.to_string();
        Status::invalid_argument(format!(
            "the body is not a valid JSON object of {name}: {}; /openapi.json lists its fields \
             and values",
            abridged(&error, MAX_ERROR_BYTES)
        ))
    };
    let options = DeserializeOptions::new().deny_unknown_fields(unknown == Unknown::Refuse);
    let mut source = serde_json::Deserializer::from_slice(json);
    let message =
        DynamicMessage::deserialize_with_options(descriptor.clone(), &mut source, &options)
            .map_err(|error| invalid(&error))?;
    source.end().map_err(|error| invalid(&error))?;
    if unknown == Unknown::Refuse {
        check_enum_numbers(&message).map_err(|error| invalid(&error))?;
    }
    out.reserve(message.encoded_len());
    message.encode(out).map_err(|error| Status::internal(format!("cannot encode {name}: {error}")))
}

/// Checks the enum values that a request gives as numbers, which the parser accepts unseen.
fn check_enum_numbers(message: &DynamicMessage) -> Result<(), String> {
    for (field, value) in message.fields() {
        let items = value.as_list().unwrap_or(slice::from_ref(value));
        for item in items {
            match (item, field.kind()) {
                (Value::Message(inner), _) => check_enum_numbers(inner)?,
                (Value::EnumNumber(number), Kind::Enum(values))
                    if values.get_value(*number).is_none() =>
                {
                    return Err(format!("unrecognized value {number} of '{}'", field.json_name()));
                }
                _ => {}
            }
        }
    }
    Ok(())
}

/// Converts a protobuf response to JSON.
pub fn from_protobuf(message: Bytes, descriptor: &MessageDescriptor) -> Result<Bytes, Status> {
    let name = descriptor.full_name();
    let mut out = BytesMut::with_capacity(message.len().saturating_mul(2)).writer();
    let message = DynamicMessage::decode(descriptor.clone(), message).map_err(|error| {
        Status::internal(format!("the response is not a valid {name}: {error}"))
    })?;
    message
        .serialize_with_options(&mut serde_json::Serializer::new(&mut out), &RESPONSE)
        .map_err(|error| Status::internal(format!("cannot write {name} as JSON: {error}")))?;
    Ok(escaped(out.into_inner().freeze()))
}

/// Escapes the unprintable characters that `serde_json` leaves as they are, because people also
/// read responses in a terminal.
pub(super) fn escaped(json: Bytes) -> Bytes {
    const DELETE: u8 = 0x7f;
    if json.iter().fold(0, |highest, byte| highest.max(*byte)) < DELETE {
        return json;
    }
    escape_unprintable(&String::from_utf8_lossy(&json)).into_owned().into()
}

/// Returns whether `message` decodes as the given protobuf type.
pub(super) fn is_protobuf(message: Bytes, descriptor: &MessageDescriptor) -> bool {
    DynamicMessage::decode(descriptor.clone(), message).is_ok()
}

#[cfg(test)]
mod tests {
    use navarch_proto::api;
    use prost_reflect::DescriptorPool;

    use super::*;

    fn descriptor(name: &str) -> MessageDescriptor {
        let pool = DescriptorPool::decode(navarch_proto::DESCRIPTORS).unwrap();
        pool.get_message_by_name(name).unwrap()
    }

    fn heartbeat(json: &[u8]) -> Result<api::HeartbeatRequest, Status> {
        let mut out = BytesMut::new();
        to_protobuf(json, &descriptor("navarch.HeartbeatRequest"), Unknown::Skip, &mut out)?;
        Ok(api::HeartbeatRequest::decode(out.freeze()).unwrap())
    }

    #[test]
    fn json_request_accepts_camel_and_snake_case_and_skips_unknown_fields() {
        for json in [
            r#"{"nodeId":"n","metrics":{"gpuMetrics":[{"gpuIndex":1,"memoryUsed":"42"}]}}"#,
            r#"{"node_id":"n","metrics":{"gpu_metrics":[{"gpu_index":1,"memory_used":42}]},"new":{"a":[1]}}"#,
        ] {
            let request = heartbeat(json.as_bytes()).unwrap();
            assert_eq!(request.node_id, "n", "{json}");
            let gpu = &request.metrics.unwrap().gpu_metrics[0];
            assert_eq!((gpu.gpu_index, gpu.memory_used), (1, 42), "{json}");
        }
    }

    #[test]
    fn strict_json_request_is_refused_for_an_unknown_field_or_enum_value() {
        let read = |name: &str, json: &str, unknown| {
            to_protobuf(json.as_bytes(), &descriptor(name), unknown, &mut BytesMut::new())
        };
        for (name, json, named) in [
            ("navarch.ScalePoolRequest", r#"{"name":"p","dryrun":true}"#, "dryrun"),
            ("navarch.ListNodesRequest", r#"{"status":"NODE_STATUS_ACTIV"}"#, "NODE_STATUS_ACTIV"),
            ("navarch.ListNodesRequest", r#"{"status":99}"#, "99 of 'status'"),
            ("navarch.RegisterNodeRequest", r#"{"gpus":[{"indx":1}]}"#, "indx"),
            ("navarch.ReportHealthRequest", r#"{"results":[{"status":99}]}"#, "99 of 'status'"),
        ] {
            let status = read(name, json, Unknown::Refuse).unwrap_err();
            assert!(status.message().contains(named), "{status}");
            assert!(read(name, json, Unknown::Skip).is_ok(), "{json}");
        }
        assert!(read("navarch.ListNodesRequest", r#"{"status":1}"#, Unknown::Refuse).is_ok());
    }

    #[test]
    fn invalid_json_error_describes_the_problem() {
        let cases: [(&[u8], &str); 7] = [
            (b"", "empty"),
            (b"{", "line 1 column 1"),
            (b"[]", "navarch.HeartbeatRequest"),
            (b"{} {}", "trailing"),
            (b"{\"nodeId\":7}", "string"),
            (b"{\"nodeId\":\"\xff\"}", "offset 11"),
            (b"{\"timestamp\":\"yesterday\"}", "line 1"),
        ];
        for (json, part) in cases {
            let status = heartbeat(json).unwrap_err();
            let text = String::from_utf8_lossy(json);
            assert_eq!(status.code(), tonic::Code::InvalidArgument, "{text}");
            assert!(status.message().contains(part), "{text}: {status}");
        }
    }

    #[test]
    fn json_response_follows_the_protobuf_json_mapping() {
        let node = api::NodeInfo {
            node_id: "n".to_owned(),
            status: api::NodeStatus::Active.into(),
            revision: 7,
            registered_at: Some(prost_types::Timestamp { seconds: 1, nanos: 500_000_000 }),
            ..Default::default()
        };
        let json = from_protobuf(node.encode_to_vec().into(), &descriptor("navarch.NodeInfo"));
        assert_eq!(
            json.unwrap(),
            r#"{"nodeId":"n","status":"NODE_STATUS_ACTIVE","revision":"7","registeredAt":"1970-01-01T00:00:01.500Z"}"#
        );
    }
}
