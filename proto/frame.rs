//! gRPC message framing: a compression flag, a length, and the message.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::Message;

/// The maximum message size in bytes, in either direction.
pub const MAX_MESSAGE: usize = 64 << 20;

/// Compressed flag (1 byte) and length (4 bytes, big-endian) before every gRPC message.
pub const PREFIX: usize = 5;

/// The maximum frame size in bytes, including the prefix.
pub const MAX_FRAME: usize = MAX_MESSAGE + PREFIX;

/// Encodes `message` with its gRPC prefix. Returns its size as the error if that exceeds
/// [`MAX_MESSAGE`].
pub fn encode<M: Message>(message: &M) -> Result<Bytes, usize> {
    let size = message.encoded_len();
    let length = match u32::try_from(size) {
        Ok(length) if size <= MAX_MESSAGE => length,
        _ => return Err(size),
    };
    let mut buffer = BytesMut::with_capacity(PREFIX + size);
    buffer.put_u8(0);
    buffer.put_u32(length);
    message.encode_raw(&mut buffer);
    Ok(buffer.freeze())
}

/// Decodes the single message in a complete unary request or response body. The error describes
/// what is malformed.
pub fn decode<M: Message + Default>(mut body: impl Buf) -> Result<M, String> {
    if body.remaining() < PREFIX {
        return Err(format!("the body has {} bytes, too few for a gRPC message", body.remaining()));
    }
    if body.get_u8() != 0 {
        return Err("compressed messages are not supported".to_owned());
    }
    let length = body.get_u32();
    if usize::try_from(length) != Ok(body.remaining()) {
        return Err(format!("the frame declares {length} bytes but contains {}", body.remaining()));
    }
    M::decode(body).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use navarch_fuzz::Target;
    use proptest::prelude::*;

    use super::*;
    use crate::api;

    proptest! {
        #[test]
        fn message_round_trips_through_framing(node_id in ".{0,200}") {
            let request = api::GetNodeRequest { node_id };
            let body = encode(&request).unwrap();
            prop_assert_eq!(decode::<api::GetNodeRequest>(body).unwrap(), request);
        }
    }

    #[test]
    fn fuzz_grpc_frame_decoding_never_panics() {
        let gpu = api::GpuInfo { uuid: "GPU-1".to_owned(), index: 1, ..Default::default() };
        let node = api::NodeInfo {
            node_id: "m0".to_owned(),
            gpus: vec![gpu; 2],
            revision: 7,
            ..Default::default()
        };
        let target = Target::bytes("frame").seed(encode(&node).unwrap());
        let target =
            target.seed(encode(&api::GetNodeRequest { node_id: "m0".to_owned() }).unwrap());
        target.check(|body| {
            let Ok(node) = decode::<api::NodeInfo>(body) else { return };
            assert_eq!(encode(&node).unwrap().len(), PREFIX + node.encoded_len());
        });
    }
}
