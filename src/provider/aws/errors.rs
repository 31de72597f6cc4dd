use navarch_outbound::{Reply, quote_up_to};
use quick_xml::{Reader, escape::unescape, events::Event};

use crate::{
    ProviderError,
    call_kind::{Kind, is_rejection, quote, rate_limited},
};

/// The clock skew at which AWS rejects signatures, minus one minute. Source: "Troubleshoot
/// Signature Version 4", IAM user guide.
const CLOCK_LIMIT_MS: u64 = 4 * 60_000;

/// Maximum length of an EC2 error message, in bytes. It is large because a capacity error ends with
/// the zones that have capacity.
const MESSAGE_LIMIT: usize = 900;

/// EC2 error codes for an instance ID that is unknown or not visible yet.
pub(super) const UNKNOWN_MACHINE: [&str; 2] =
    ["InvalidInstanceID.NotFound", "InvalidInstanceID.Malformed"];
/// EC2 error code for a client token that was used before with different parameters.
pub(super) const MISMATCH: &str = "IdempotentParameterMismatch";
/// EC2 error code for a client token whose instance has been terminated.
pub(super) const ENDED: &str = "IdempotentInstanceTerminated";

/// Returns whether EC2 answered with one of these error codes.
pub(super) fn has_code(error: &ProviderError, codes: &[&str]) -> bool {
    let (ProviderError::Invalid(message) | ProviderError::Unanswered(message)) = error else {
        return false;
    };
    codes.iter().any(|code| message.starts_with(code))
}

/// Converts an EC2 error response to a provider error. Source: "Error codes for the Amazon EC2
/// API".
pub(super) fn refused(kind: Kind, reply: &Reply, now_ms: u64) -> ProviderError {
    let (code, message) = code_and_message(&reply.body);
    let mut error_text = quote_up_to(format!("{code}: {message}").as_bytes(), MESSAGE_LIMIT);
    if code.is_empty() {
        error_text = format!("{}: {}", reply.status, quote(&reply.body));
    }
    match code.as_str() {
        // EC2 has separate `Insufficient...Capacity` codes for instances, hosts, reserved
        // instances, volumes and more.
        code if code.starts_with("Insufficient") && code.contains("Capacity") => {
            ProviderError::Capacity(error_text)
        }
        "InsufficientFreeAddressesInSubnet"
        | "ReservationCapacityExceeded"
        | "UnfulfillableCapacity"
        | "SpotMaxPriceTooLow"
        | "Unsupported" => ProviderError::Capacity(error_text),
        "VcpuLimitExceeded"
        | "InstanceLimitExceeded"
        | "MaxSpotInstanceCountExceeded"
        | "VolumeLimitExceeded"
        | "MaxIOPSLimitExceeded" => ProviderError::Quota(error_text),
        "RequestLimitExceeded" | "Throttling" | "ThrottlingException" => {
            rate_limited(error_text, reply)
        }
        // Only spot launches need this role, so the pool may fall back to another market.
        "AuthFailure.ServiceLinkedRoleCreationNotPermitted" => ProviderError::Invalid(format!(
            "{code}: the account has no service-linked role for spot instances; run `aws iam \
             create-service-linked-role --aws-service-name spot.amazonaws.com`"
        )),
        "AuthFailure"
        | "UnauthorizedOperation"
        | "AccessDenied"
        | "PendingVerification"
        | "OptInRequired"
        | "Blocked"
        | "InvalidClientTokenId"
        | "SignatureDoesNotMatch"
        | "IncompleteSignature"
        | "MissingAuthenticationToken"
        | "ExpiredToken"
        | "RequestExpired" => ProviderError::Unauthorized(error_text + &clock_note(reply, now_ms)),
        _ if kind == Kind::Change && is_rejection(reply.status) && !code.is_empty() => {
            ProviderError::Invalid(error_text)
        }
        _ => kind.unsettled(error_text),
    }
}

/// Returns a hint if the local clock is skewed, because skew makes AWS reject valid signatures.
fn clock_note(reply: &Reply, now_ms: u64) -> String {
    let Some(theirs) = reply.date_ms.filter(|at| at.abs_diff(now_ms) > CLOCK_LIMIT_MS) else {
        return String::new();
    };
    let word = if theirs > now_ms { "behind" } else { "ahead of" };
    let minutes = theirs.abs_diff(now_ms) / 60_000;
    format!(" (this replica's clock is {minutes} min {word} the cloud's: synchronize it)")
}

/// Extracts the `Code` and `Message` elements at any depth, because signature errors use a
/// different XML envelope.
fn code_and_message(body: &[u8]) -> (String, String) {
    let text = String::from_utf8_lossy(body);
    let mut reader = Reader::from_str(&text);
    let (mut code, mut message, mut within) = (String::new(), String::new(), String::new());
    loop {
        match reader.read_event() {
            Ok(Event::Start(start)) => within = start.local_name().as_ref().to_owned(),
            Ok(Event::End(_)) => within.clear(),
            Ok(Event::Text(text)) if within == "Code" && code.is_empty() => code.push_str(&text),
            Ok(Event::Text(text)) if within == "Message" => message.push_str(&text),
            Ok(Event::GeneralRef(name)) if within == "Message" => {
                let reference = format!("&{};", &*name);
                message.push_str(unescape(&reference).as_deref().unwrap_or(&reference));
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

    fn error_text(status: u16, code: &str, date_ms: Option<u64>) -> String {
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

    #[test]
    fn ec2_error_codes_map_to_provider_errors() {
        let table = [
            (500, "InsufficientInstanceCapacity", "no capacity"),
            (500, "InsufficientReservedInstanceCapacity", "no capacity"),
            (400, "VcpuLimitExceeded", "quota exceeded"),
            (503, "RequestLimitExceeded", "rate limited"),
            (403, "UnauthorizedOperation", "refused"),
            (400, "InvalidAMIID.NotFound", "invalid request"),
            (500, "InternalError", "the request may or may not have taken effect"),
            (503, "Unavailable", "the request may or may not have taken effect"),
        ];
        for (status, code, expected) in table {
            let error_text = error_text(status, code, None);
            assert!(
                error_text.starts_with(expected) && error_text.contains(code),
                "{code}: {error_text}"
            );
        }
    }

    #[test]
    fn ec2_error_message_has_xml_entities_decoded_and_keeps_the_trailing_zone_list() {
        let filler = "x".repeat(500);
        let body = format!(
            "<Error><Code>Unsupported</Code><Message>no &apos;p5&#39; &lt;here&gt; &own; {filler} us-east-1f</Message></Error>"
        );
        let status = StatusCode::BAD_REQUEST;
        let reply = Reply {
            status,
            retry_after: None,
            location: None,
            date_ms: None,
            body: body.into_bytes(),
        };
        let text = refused(Kind::Change, &reply, 0).to_string();
        assert!(text.contains("no 'p5' <here> &own; x") && text.ends_with("us-east-1f"), "{text}");
    }

    #[test]
    fn missing_role_for_spot_instances_is_reported_with_the_command_that_creates_it() {
        let text = error_text(403, "AuthFailure.ServiceLinkedRoleCreationNotPermitted", None);
        assert!(text.starts_with("invalid request") && text.contains("aws iam create-"), "{text}");
    }

    #[test]
    fn aws_auth_error_mentions_clock_skew() {
        assert!(
            error_text(403, "AuthFailure", Some(3_000_000)).contains("10 min ahead of the cloud's")
        );
        assert!(error_text(403, "RequestExpired", Some(7_200_000)).contains("60 min behind"));
        assert!(!error_text(403, "AuthFailure", Some(3_601_000)).contains("clock"));
    }
}
