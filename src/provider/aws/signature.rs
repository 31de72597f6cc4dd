//! Signs and verifies requests with `aws-sigv4`.

use std::time::{Duration, UNIX_EPOCH};

use aws_credential_types::Credentials;
use aws_sigv4::{
    http_request::{SignableBody, SignableRequest, SigningSettings, sign},
    sign::v4::SigningParams,
};
use aws_smithy_runtime_api::box_error::BoxError;
use jiff::Timestamp;
use reqwest::{
    Url,
    header::{HeaderMap, HeaderName, HeaderValue},
};
use secrecy::{ExposeSecret as _, SecretString};

/// The request to sign: a POST of `body` to `url`.
pub(super) struct Signed<'a> {
    pub(super) url: &'a Url,
    pub(super) content_type: &'a str,
    pub(super) body: &'a str,
    pub(super) region: &'a str,
    pub(super) service: &'a str,
    pub(super) at_ms: u64,
}

impl Signed<'_> {
    /// Returns the request's headers, including the signature.
    ///
    /// # Errors
    /// Fails if the key contains characters that are invalid in an HTTP header.
    pub(super) fn headers(&self, key: Credentials) -> Result<HeaderMap, BoxError> {
        let identity = key.into();
        let parameters = SigningParams::builder()
            .identity(&identity)
            .region(self.region)
            .name(self.service)
            .time(UNIX_EPOCH + Duration::from_millis(self.at_ms))
            .settings(SigningSettings::default())
            .build()?;
        let content_type = [("content-type", self.content_type)];
        let body = SignableBody::Bytes(self.body.as_bytes());
        let request =
            SignableRequest::new("POST", self.url.as_str(), content_type.into_iter(), body)?;
        let signature = sign(request, &parameters.into())?;
        // The library's `apply_to_request_http1x` would panic on a line break in the key's ID.
        let mut headers = HeaderMap::new();
        for (name, value) in content_type.into_iter().chain(signature.output().headers()) {
            let mut value = HeaderValue::from_str(value)?;
            value.set_sensitive(name != "content-type");
            headers.insert(HeaderName::try_from(name)?, value);
        }
        Ok(headers)
    }
}

/// Returns whether a request was signed with `secret`, regardless of the access key ID. The fake
/// cloud uses this to verify requests.
pub fn signed_by(secret: &SecretString, headers: &HeaderMap, body: &str) -> bool {
    let text =
        |name: &str| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let authorization = text("authorization");
    let credential = authorization.split_once("Credential=").map(|(_, rest)| rest);
    let credential = credential.and_then(|rest| rest.split(',').next()).unwrap_or_default();
    let mut parts = credential.split('/');
    let (id, _, region, service) = (parts.next(), parts.next(), parts.next(), parts.next());
    // The `x-amz-date` header uses the basic format of ISO 8601.
    let at: Option<Timestamp> = text("x-amz-date").parse().ok();
    let Some(at) = at.and_then(|at| u64::try_from(at.as_millisecond()).ok()) else {
        return false;
    };
    let Ok(url) = Url::parse(&format!("http://{}/", text("host"))) else { return false };
    let session =
        headers.contains_key("x-amz-security-token").then(|| text("x-amz-security-token").into());
    let key =
        Credentials::new(id.unwrap_or_default(), secret.expose_secret(), session, None, "request");
    let signed = Signed {
        url: &url,
        content_type: text("content-type"),
        body,
        region: region.unwrap_or_default(),
        service: service.unwrap_or_default(),
        at_ms: at,
    };
    let expected = signed.headers(key).ok();
    expected.is_some_and(|headers| headers["authorization"].as_bytes() == authorization.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected signature was computed with botocore 1.43.
    #[test]
    fn sigv4_signature_matches_botocore() {
        let secret = "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY";
        let key = Credentials::new("AKIDEXAMPLE", secret, Some("SESSION".into()), None, "test");
        let url = Url::parse("https://ec2.us-east-1.amazonaws.com/").unwrap();
        let signed = Signed {
            url: &url,
            content_type: "application/x-www-form-urlencoded; charset=utf-8",
            body: "Action=DescribeInstances&Version=2016-11-15",
            region: "us-east-1",
            service: "ec2",
            at_ms: 1_440_938_160_000,
        };
        let headers = signed.headers(key).unwrap();
        assert_eq!(headers["x-amz-date"], "20150830T123600Z");
        let authorization = headers["authorization"].to_str().unwrap();
        assert_eq!(
            authorization,
            "AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/20150830/us-east-1/ec2/aws4_request, \
             SignedHeaders=content-type;host;x-amz-date;x-amz-security-token, \
             Signature=b2318db865c09b5e85d37deac65d7ae79590ed4943d2aeaecf8061f394d9e061"
        );
    }

    #[test]
    fn access_key_with_a_line_break_is_an_error() {
        let url = &Url::parse("https://ec2.example/").unwrap();
        let signed =
            Signed { url, content_type: "", body: "", region: "r", service: "ec2", at_ms: 0 };
        for (id, session) in [("A\n", "S"), ("A", "S\n")] {
            let key = Credentials::new(id, "secret", Some(session.into()), None, "test");
            assert!(signed.headers(key).is_err());
        }
    }
}
