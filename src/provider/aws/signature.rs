//! Signature Version 4. Source: "Create a signed AWS API request" in the IAM user guide.

use std::fmt::Write as _;

use jiff::Timestamp;
use navarch_host::hex;
use reqwest::{
    Url,
    header::{HeaderMap, HeaderName, HeaderValue, InvalidHeaderValue},
};
use ring::{digest, hmac};
use secrecy::{ExposeSecret as _, SecretString};

/// An AWS access key for signing requests.
#[derive(Clone, Debug)]
pub(super) struct AccessKey {
    pub(super) id: String,
    pub(super) secret: SecretString,
    /// The session token, for temporary credentials.
    pub(super) session: Option<SecretString>,
}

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
    pub(super) fn headers(&self, key: &AccessKey) -> Result<HeaderMap, InvalidHeaderValue> {
        let at = Timestamp::from_millisecond(i64::try_from(self.at_ms).unwrap_or(0));
        let time = at.unwrap_or_default().strftime("%Y%m%dT%H%M%SZ").to_string();
        let mut signed = vec![
            ("content-type", self.content_type.to_owned()),
            ("host", self.host()),
            ("x-amz-date", time.clone()),
        ];
        if let Some(session) = &key.session {
            signed.push(("x-amz-security-token", session.expose_secret().to_owned()));
        }
        let names = signed.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(";");
        let mut request = format!("POST\n{}\n\n", self.url.path());
        for (name, value) in &signed {
            let _ = writeln!(request, "{name}:{value}");
        }
        let _ = write!(request, "\n{names}\n{}", hash(self.body));
        let day = &time[..8];
        let scope = format!("{day}/{}/{}/aws4_request", self.region, self.service);
        let text = format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{}", hash(&request));
        let mut signature = format!("AWS4{}", key.secret.expose_secret()).into_bytes();
        for part in [day, self.region, self.service, "aws4_request", &text] {
            let with = hmac::Key::new(hmac::HMAC_SHA256, &signature);
            signature = hmac::sign(&with, part.as_bytes()).as_ref().to_vec();
        }
        let authorization = format!(
            "AWS4-HMAC-SHA256 Credential={}/{scope}, SignedHeaders={names}, Signature={}",
            key.id,
            hex(&signature)
        );
        let mut headers = HeaderMap::new();
        // The HTTP client sets the same `host` header itself.
        let sent = signed.into_iter().filter(|(name, _)| *name != "host");
        for (name, value) in sent.chain([("authorization", authorization)]) {
            let mut value = HeaderValue::from_str(&value)?;
            value.set_sensitive(name != "content-type");
            headers.insert(HeaderName::from_static(name), value);
        }
        Ok(headers)
    }

    fn host(&self) -> String {
        let host = self.url.host_str().unwrap_or_default();
        match self.url.port() {
            Some(port) => format!("{host}:{port}"),
            None => host.to_owned(),
        }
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
    let key = AccessKey { id: id.unwrap_or_default().to_owned(), secret: secret.clone(), session };
    let signed = Signed {
        url: &url,
        content_type: text("content-type"),
        body,
        region: region.unwrap_or_default(),
        service: service.unwrap_or_default(),
        at_ms: at,
    };
    let expected = signed.headers(&key).ok();
    expected.is_some_and(|headers| headers["authorization"].as_bytes() == authorization.as_bytes())
}

fn hash(text: &str) -> String {
    hex(digest::digest(&digest::SHA256, text.as_bytes()).as_ref())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected signature was computed with botocore 1.43.
    #[test]
    fn sigv4_signature_matches_botocore() {
        let key = AccessKey {
            id: "AKIDEXAMPLE".to_owned(),
            secret: "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY".into(),
            session: Some("SESSION".into()),
        };
        let url = Url::parse("https://ec2.us-east-1.amazonaws.com/").unwrap();
        let signed = Signed {
            url: &url,
            content_type: "application/x-www-form-urlencoded; charset=utf-8",
            body: "Action=DescribeInstances&Version=2016-11-15",
            region: "us-east-1",
            service: "ec2",
            at_ms: 1_440_938_160_000,
        };
        let headers = signed.headers(&key).unwrap();
        assert_eq!(headers["x-amz-date"], "20150830T123600Z");
        let authorization = headers["authorization"].to_str().unwrap();
        assert_eq!(
            authorization,
            "AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/20150830/us-east-1/ec2/aws4_request, \
             SignedHeaders=content-type;host;x-amz-date;x-amz-security-token, \
             Signature=b2318db865c09b5e85d37deac65d7ae79590ed4943d2aeaecf8061f394d9e061"
        );
    }
}
