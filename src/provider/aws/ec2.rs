use std::collections::BTreeMap;

use navarch_proto::fleet::ProviderSpec;
use reqwest::{Method, Url};
use serde::de::DeserializeOwned;

use super::{credentials::Credentials, errors::refused, signature::Signed};
use crate::{
    ProviderError,
    call_kind::{Kind, quote},
    cloud::{Caller, CloudApi},
    http::HttpOptionsError,
};

pub(super) const VERSION: &str = "2016-11-15";
const FORM: &str = "application/x-www-form-urlencoded; charset=utf-8";

/// The query parameters of an EC2 call, other than `Action` and `Version`.
pub(super) type Parameters = Vec<(String, String)>;

/// Whether an EC2 call reads or modifies resources.
#[derive(Clone, Copy)]
pub(super) enum Purpose {
    Read,
    /// The call modifies resources. `session` identifies the calling leader in the cloud's audit
    /// log.
    Change {
        session: u64,
    },
}

/// An EC2 API client for all of a provider's regions.
pub(super) struct Ec2 {
    /// The API endpoint of each region.
    apis: BTreeMap<String, CloudApi>,
    credentials: Credentials,
}

/// Builds parameters from borrowed names and values.
pub(super) fn parameters<const N: usize>(pairs: [(&str, &str); N]) -> Parameters {
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
}

/// Returns the default URL of a service. Source: "Service endpoints", AWS general reference.
pub(super) fn endpoint(service: &str, region: &str) -> String {
    let domain = if region.starts_with("cn-") { "amazonaws.com.cn" } else { "amazonaws.com" };
    format!("https://{service}.{region}.{domain}")
}

impl Ec2 {
    pub(super) fn new(
        spec: &ProviderSpec,
        regions: &[String],
        credentials: Credentials,
        caller: Caller<'_>,
    ) -> Result<Self, HttpOptionsError> {
        let api = |region: &String| {
            Ok((region.clone(), CloudApi::new(spec, &endpoint("ec2", region), caller)?))
        };
        let apis = regions.iter().map(api).collect::<Result<_, _>>()?;
        Ok(Self { apis, credentials })
    }

    pub(super) fn regions(&self) -> impl Iterator<Item = &str> {
        self.apis.keys().map(String::as_str)
    }

    /// Calls `action` in `region`.
    pub(super) async fn call<T: DeserializeOwned>(
        &self,
        region: &str,
        action: &str,
        parameters: &Parameters,
        purpose: Purpose,
    ) -> Result<T, ProviderError> {
        let Some(api) = self.apis.get(region) else {
            return Err(ProviderError::Invalid(format!(
                "the provider has no region {region:?}; add it to its regions"
            )));
        };
        let body = form(action, VERSION, parameters);
        self.send(api, ("ec2", region, action), body, purpose).await
    }

    /// Queries the Security Token Service for the caller's identity, which needs no IAM permission.
    pub(super) async fn caller<T: DeserializeOwned>(
        &self,
        sts: &CloudApi,
        region: &str,
    ) -> Result<T, ProviderError> {
        const ACTION: &str = "GetCallerIdentity";
        let body = form(ACTION, "2011-06-15", &Vec::new());
        self.send(sts, ("sts", region, ACTION), body, Purpose::Read).await
    }

    pub(super) async fn send<T: DeserializeOwned>(
        &self,
        api: &CloudApi,
        (service, region, action): (&str, &str, &str),
        body: String,
        purpose: Purpose,
    ) -> Result<T, ProviderError> {
        let (kind, session) = match purpose {
            Purpose::Read => (Kind::Read, 0),
            Purpose::Change { session } => (Kind::Change, session),
        };
        let key = self.credentials.key().await?;
        let url = api.url(&[]);
        let signed = Signed {
            url: &url,
            content_type: FORM,
            body: &body,
            region,
            service,
            at_ms: api.clock.wall_ms(),
        };
        let headers = signed.headers(key).map_err(|_| {
            ProviderError::Unauthorized(
                "the access key contains characters that are invalid in an HTTP header; check it \
                 for line breaks"
                    .to_owned(),
            )
        })?;
        let request = api.request_to(Method::POST, url).headers(headers).body(body);
        let reply = api.send(api.with_session(request, session), kind).await?;
        if !reply.status.is_success() {
            return Err(refused(kind, &reply, api.clock.wall_ms()));
        }
        let text = String::from_utf8_lossy(&reply.body);
        quick_xml::de::from_str(&text).map_err(|error| {
            let body = quote(&reply.body);
            kind.unsettled(format!("{action} returned unexpected XML ({error}): {body}"))
        })
    }
}

pub(super) fn form(action: &str, version: &str, parameters: &Parameters) -> String {
    let mut url = Url::parse("http://form")
        .unwrap_or_else(|_| unreachable!("the hard-coded URL should always be valid"));
    let pairs = parameters.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    url.query_pairs_mut()
        .extend_pairs([("Action", action), ("Version", version)])
        .extend_pairs(pairs);
    url.query().unwrap_or_default().to_owned()
}
