use navarch_outbound::Reply;
use quick_xml::{Reader, events::Event};

use crate::{
    ProviderError,
    call_kind::{Kind, is_rejection, quote, rate_limited},
};

/// How far a clock may be off before signatures are refused for it, less a minute. Source: "Troubleshoot Signature Version 4", IAM
/// user guide.
const CLOCK_LIMIT_MS: u64 = 4 * 60_000;

/// The machine's id is not known, or not yet.
pub(super) const UNKNOWN_MACHINE: [&str; 2] =
    ["InvalidInstanceID.NotFound", "InvalidInstanceID.Malformed"];
/// The order was made before with other parameters.
pub(super) const MISMATCH: &str = "IdempotentParameterMismatch";
/// The order's machine has ended.
pub(super) const ENDED: &str = "IdempotentInstanceTerminated";

/// What an error answer means. Source: "Error codes for the Amazon EC2 API".
pub(super) fn refused(kind: Kind, reply: &Reply, now_ms: u64) -> ProviderError {
    let (code, message) = code_and_message(&reply.body);
    let mut said = quote(format!("{code}: {message}").as_bytes());
    if code.is_empty() {
        said = format!("{}: {}", reply.status, quote(&reply.body));
    }
    match code.as_str() {
        "InsufficientInstanceCapacity"
        | "InsufficientHostCapacity"
        | "InsufficientCapacity"
        | "InsufficientFreeAddressesInSubnet"
        | "ReservationCapacityExceeded"
        | "UnfulfillableCapacity"
        | "SpotMaxPriceTooLow"
        | "Unsupported" => ProviderError::Capacity(said),
        "VcpuLimitExceeded"
        | "InstanceLimitExceeded"
        | "MaxSpotInstanceCountExceeded"
        | "VolumeLimitExceeded"
        | "MaxIOPSLimitExceeded" => ProviderError::Quota(said),
        "RequestLimitExceeded" | "Throttling" | "ThrottlingException" => rate_limited(said, reply),
        "AuthFailure"
        | "UnauthorizedOperation"
        | "PendingVerification"
        | "OptInRequired"
        | "Blocked"
        | "InvalidClientTokenId"
        | "SignatureDoesNotMatch"
        | "IncompleteSignature"
        | "MissingAuthenticationToken"
        | "ExpiredToken"
        | "RequestExpired" => ProviderError::Unauthorized(said + &clock_note(reply, now_ms)),
        _ if kind == Kind::Change && is_rejection(reply.status) && !code.is_empty() => {
            ProviderError::Invalid(said)
        }
        _ => kind.unsettled(said),
    }
}

/// A clock that is off is why a signature is refused that is right.
fn clock_note(reply: &Reply, now_ms: u64) -> String {
    let Some(theirs) = reply.date_ms.filter(|at| at.abs_diff(now_ms) > CLOCK_LIMIT_MS) else {
        return String::new();
    };
    let word = if theirs > now_ms { "behind" } else { "ahead of" };
    let minutes = theirs.abs_diff(now_ms) / 60_000;
    format!(" (this replica's clock is {minutes} min {word} the cloud's: set it)")
}

/// The first `Code` and `Message`, wherever they are: errors of signatures come in an envelope of their own.
fn code_and_message(body: &[u8]) -> (String, String) {
    let text = String::from_utf8_lossy(body);
    let mut reader = Reader::from_str(&text);
    let (mut code, mut message, mut within) = (String::new(), String::new(), Vec::new());
    loop {
        match reader.read_event() {
            Ok(Event::Start(start)) => within = start.local_name().as_ref().to_vec(),
            Ok(Event::End(_)) => within.clear(),
            Ok(Event::Text(text)) => {
                let text = text.decode().unwrap_or_default();
                match within.as_slice() {
                    b"Code" if code.is_empty() => code = text.into_owned(),
                    b"Message" => message.push_str(&text),
                    _ => {}
                }
            }
            Ok(Event::Eof) | Err(_) => return (code, message),
            Ok(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use reqwest::StatusCode;

    use super::*;

    fn said(status: u16, code: &str, date_ms: Option<u64>) -> String {
        let body = format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<Response><Errors><Error><Code>{code}</Code><Message>No &lt;p5&gt; \
             there</Message></Error></Errors><RequestID>r</RequestID></Response>"
        );
        let reply = Reply {
            status: StatusCode::from_u16(status).unwrap(),
            retry_after: None,
            location: None,
            date_ms,
            body: body.into_bytes(),
        };
        refused(Kind::Change, &reply, 3_600_000).to_string()
    }

    /// Without it an order could be given up that had bought a machine, or one be asked for ever that nobody will sell.
    #[test]
    fn errors_mean_what_the_api_says() {
        let table = [
            (500, "InsufficientInstanceCapacity", "no capacity"),
            (400, "VcpuLimitExceeded", "quota exceeded"),
            (503, "RequestLimitExceeded", "rate limited"),
            (403, "UnauthorizedOperation", "refused"),
            (400, "InvalidAMIID.NotFound", "invalid order"),
            (500, "InternalError", "unknown whether it took effect"),
            (503, "Unavailable", "unknown whether it took effect"),
        ];
        for (status, code, expected) in table {
            let said = said(status, code, None);
            assert!(said.starts_with(expected) && said.contains(code), "{code}: {said}");
        }
    }

    /// Without it people would look for a wrong key where a clock is wrong.
    #[test]
    fn a_wrong_clock_is_named() {
        assert!(said(403, "AuthFailure", Some(3_000_000)).contains("10 min ahead of the cloud's"));
        assert!(said(403, "RequestExpired", Some(7_200_000)).contains("60 min behind"));
        assert!(!said(403, "AuthFailure", Some(3_601_000)).contains("clock"));
    }
}
