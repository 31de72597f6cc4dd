//! Removes the secrets of a request from its response. Error pages often repeat the request, and
//! their text becomes part of events, problems and logs.

use reqwest::{Request, RequestBuilder, Response};

/// The length from which a header's value or a query's value is hidden.
const SHORTEST_VALUE: usize = 4;
/// The length from which a segment of a path is hidden. Shorter ones are words such as `drain`.
const SHORTEST_SEGMENT: usize = 8;

/// The secret texts of one request.
#[derive(Debug, Default)]
pub struct SentSecrets(Vec<String>);

impl SentSecrets {
    /// Sends `request`, and returns the response with the secrets of the request's headers.
    ///
    /// # Errors
    ///
    /// Fails if no response arrives.
    pub async fn send(request: RequestBuilder) -> reqwest::Result<(Response, Self)> {
        let (client, request) = request.build_split();
        let request = request?;
        let secrets = Self::of_headers(&request);
        Ok((client.execute(request).await?, secrets))
    }

    fn of_headers(request: &Request) -> Self {
        let mut secrets = Vec::new();
        for (name, value) in request.headers() {
            let name = name.as_str();
            if value.is_sensitive() || name == "authorization" || name.ends_with("token") {
                let value = String::from_utf8_lossy(value.as_bytes());
                let words = value.split([' ', ';', ',']).filter(|word| {
                    word.len() >= SHORTEST_VALUE && !["Bearer", "Basic"].contains(word)
                });
                secrets.extend(words.map(str::to_owned));
            }
        }
        Self(secrets)
    }

    /// Adds the parts of a webhook's URL, which may contain its key.
    #[must_use]
    pub fn with_url(mut self, url: &reqwest::Url) -> Self {
        let segments = url.path().split('/').filter(|part| part.len() >= SHORTEST_SEGMENT);
        let pairs = url.query().unwrap_or_default().split('&');
        let values = pairs
            .filter(|pair| !pair.starts_with("node_id="))
            .map(|pair| pair.split_once('=').map_or(pair, |(_, value)| value))
            .filter(|value| value.len() >= SHORTEST_VALUE);
        self.0.extend(segments.chain(values).map(str::to_owned));
        self
    }

    /// Returns `text` with `[hidden]` in place of each secret.
    pub fn hide(&self, text: &[u8]) -> Vec<u8> {
        let mut secrets: Vec<_> = self.0.iter().collect();
        // One secret may be a part of another.
        secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        let text = String::from_utf8_lossy(text).into_owned();
        secrets.into_iter().fold(text, |text, secret| text.replace(secret, "[hidden]")).into_bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Trust, client};

    #[test]
    fn echoed_credentials_and_url_keys_are_hidden() {
        let request = client("test", Trust::Plaintext)
            .unwrap()
            .get("http://127.0.0.1/drain/T0B0s3cret?k=q5ecr&node_id=gpu-1")
            .basic_auth("u", Some("password"))
            .header("X-SLURM-USER-TOKEN", "jwt.of.root")
            .header("accept", "application/json")
            .build()
            .unwrap();
        let secrets = SentSecrets::of_headers(&request).with_url(request.url());
        let echo = b"/drain/T0B0s3cret?k=q5ecr&node_id=gpu-1 Basic dTpwYXNzd29yZA== jwt.of.root application/json";
        assert_eq!(
            String::from_utf8(secrets.hide(echo)).unwrap(),
            "/drain/[hidden]?k=[hidden]&node_id=gpu-1 Basic [hidden] [hidden] application/json"
        );
    }
}
