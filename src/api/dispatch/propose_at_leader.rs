use bytes::Bytes;
use navarch_cluster::Replica;
use navarch_host::Instant;
use navarch_proto::{
    frame,
    peer::{RelayedAnswer, RelayedCall},
};
use prost::Message;
use tonic::Code;

/// Has the leader put a short `message` into the log, by a path that is no method of a public service. An error says why the log may
/// not have it.
pub(crate) async fn tell_leader(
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
    let answer = answer.map_err(|error| format!("the leader's answer: {error}"))?;
    if answer.code == i32::from(Code::Ok) { Ok(()) } else { Err(answer.message) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Without it what a leader refuses would count as written, and be missing from the journal without a word.
    #[test]
    fn a_refusal_is_no_success() {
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
