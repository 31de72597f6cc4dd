use bytes::Bytes;
use navarch_cluster::Replica;
use navarch_host::Instant;
use navarch_proto::{
    frame,
    peer::{RelayedAnswer, RelayedCall},
};
use prost::Message;
use tonic::Code;

/// Sends a short internal `message` to the leader to be recorded in the log. On error, the message
/// may not have been recorded.
pub(crate) async fn send_to_leader(
    replica: &Replica,
    call: RelayedCall,
    message: &impl Message,
    deadline: Instant,
) -> Result<(), String> {
    let call = RelayedCall { frame: frame::encode(message).unwrap_or_default(), ..call };
    let answer = replica.relay(Bytes::from(call.encode_to_vec()), deadline).await;
    check(answer.map_err(|error| error.to_string())?)
}

fn check(answer: Bytes) -> Result<(), String> {
    let answer = RelayedAnswer::decode(answer);
    let answer = answer.map_err(|error| format!("cannot decode the leader's response: {error}"))?;
    if answer.code == i32::from(Code::Ok) { Ok(()) } else { Err(answer.message) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_response_from_the_leader_to_a_forwarded_call_is_returned_to_the_caller() {
        let refused = RelayedAnswer {
            code: Code::Unavailable.into(),
            message: "this replica does not lead".to_owned(),
            ..RelayedAnswer::default()
        };
        let checked = check(Bytes::from(refused.encode_to_vec()));
        assert_eq!(checked, Err("this replica does not lead".to_owned()));
        assert_eq!(check(Bytes::new()), Ok(()));
    }
}
