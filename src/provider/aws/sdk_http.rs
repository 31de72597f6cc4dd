//! Sends the requests of the AWS SDK's credential providers through Navarch's own HTTP client.

use std::fmt;

use aws_config::{provider_config::ProviderConfig, retry::RetryConfig};
use aws_smithy_runtime_api::{
    client::{
        http::{HttpConnector, HttpConnectorFuture, SharedHttpConnector, http_client_fn},
        orchestrator::{HttpRequest, HttpResponse},
        result::ConnectorError,
    },
    http::StatusCode,
};
use aws_smithy_types::body::SdkBody;
use reqwest::Url;

use crate::{call_kind::Kind, cloud::Services};

type AnyError = Box<dyn std::error::Error + Send + Sync>;

/// Returns an AWS SDK configuration that sends requests through `services`, with retries disabled
/// as for all provider calls.
pub(super) fn sdk_config(services: Services, region: &str) -> ProviderConfig {
    let connector = SharedHttpConnector::new(Connector(services));
    ProviderConfig::without_region()
        .with_region(Some(aws_config::Region::new(region.to_owned())))
        .with_behavior_version(Some(aws_config::BehaviorVersion::latest()))
        .with_retry_config(RetryConfig::disabled())
        .with_http_client(http_client_fn(move |_, _| connector.clone()))
}

struct Connector(Services);

impl fmt::Debug for Connector {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Connector")
    }
}

impl HttpConnector for Connector {
    fn call(&self, request: HttpRequest) -> HttpConnectorFuture {
        let services = self.0.clone();
        HttpConnectorFuture::new(async move {
            send(&services, request).await.map_err(ConnectorError::io)
        })
    }
}

async fn send(services: &Services, request: HttpRequest) -> Result<HttpResponse, AnyError> {
    let url = Url::parse(request.uri())?;
    let api = services.api(&url.origin().ascii_serialization())?;
    let mut sent = api.request_to(request.method().parse()?, url);
    for (name, value) in request.headers() {
        sent = sent.header(name, value);
    }
    let body = request.body().bytes().unwrap_or_default().to_vec();
    let reply = api.send(sent.body(body), Kind::Read).await?;
    let status = StatusCode::try_from(reply.status.as_u16())?;
    Ok(HttpResponse::new(status, SdkBody::from(reply.body)))
}
