use std::{fs, sync::Arc};

use aws_smithy_runtime_api::client::{
    http::{HttpConnector, HttpConnectorFuture, SharedHttpConnector, http_client_fn},
    orchestrator::{HttpRequest, HttpResponse},
};
use navarch_host::{Clock, FakeClock};
use navarch_proto::fleet::ProviderSpec;

use super::*;
use crate::cloud::Caller;

async fn load(profile: &str, credentials: &str) -> Result<Credentials, ProviderError> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, credentials).unwrap();
    let path = file.path().display().to_string();
    let environment: Environment =
        Arc::new(move |name| (name == "AWS_SHARED_CREDENTIALS_FILE").then(|| path.clone()));
    let options = [("profile".to_owned(), profile.to_owned())].into();
    let spec = ProviderSpec { options, ..ProviderSpec::default() };
    let caller = Caller { user_agent: "test", clock: &Clock::fake(FakeClock::new(0)) };
    Chain::new(Services::new(&spec, caller), environment, "r".into()).unwrap().load().await
}

#[tokio::test]
async fn credentials_file_may_have_bom_crlf_and_irregular_spacing() {
    let text = "\u{feff}# mine\r\n[default]\r\naws_access_key_id=A\r\naws_secret_access_key = s=1\r\n\r\n[ gpu ]\r\n  \
                    AWS_ACCESS_KEY_ID = B\r\n  aws_secret_access_key = t\r\n  aws_session_token = u\r\n";
    let default = load("", text).await.unwrap();
    assert_eq!((default.access_key_id(), default.secret_access_key()), ("A", "s=1"));
    let gpu = load("gpu", text).await.unwrap();
    assert_eq!((gpu.access_key_id(), gpu.session_token()), ("B", Some("u")));
    assert!(load("other", text).await.unwrap_err().to_string().contains("[other]"));
}

#[tokio::test]
async fn aws_profile_cannot_use_the_metadata_service_unless_the_provider_enables_it() {
    let text =
        "[default]\nrole_arn = arn:aws:iam::1:role/r\ncredential_source = Ec2InstanceMetadata";
    let error = load("", text).await.unwrap_err().to_string();
    assert!(error.contains("set `credentials: instance` and `profile`"), "{error}");
}

#[tokio::test]
async fn oversized_credentials_file_is_refused() {
    let error = load("", &"#".repeat((16 << 20) + 1)).await.unwrap_err().to_string();
    assert!(error.contains("larger than 16 MiB"), "{error}");
}

#[test]
fn fuzz_aws_profiles_are_parsed_or_yield_a_short_error() {
    const WORDS: [&str; 6] = ["[profile ", "[sso-session ", "\n  ", "=", " #", "\u{a0}"];
    let seed = "[default]\n aws_access_key_id = A\n aws_secret_access_key = s\n s3 =\n  a = b\n";
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    navarch_fuzz::Target::text("aws-profiles", &WORDS).seed(seed).check(|input| {
        let config = unindented(&String::from_utf8_lossy(input));
        let files = Files { credentials: config.clone(), config };
        match runtime.block_on(files.profile("default")) {
            Ok(profile) => drop(profile.as_ref().map(key_of)),
            Err(error) => assert!(error.to_string().len() < 2_000),
        }
    });
}

/// Answers every request with this status and body.
#[derive(Debug)]
struct FixedResponse(u16, Vec<u8>);

impl HttpConnector for FixedResponse {
    fn call(&self, _: HttpRequest) -> HttpConnectorFuture {
        let status = self.0.try_into().unwrap();
        HttpConnectorFuture::ready(Ok(HttpResponse::new(status, self.1.clone().into())))
    }
}

async fn assume_role(response: FixedResponse) -> Result<Credentials, ProviderError> {
    let token = tempfile::NamedTempFile::new().unwrap();
    let connector = SharedHttpConnector::new(response);
    let caller = Caller { user_agent: "test", clock: &Clock::fake(FakeClock::new(0)) };
    let config = sdk_config(Services::new(&ProviderSpec::default(), caller), "r")
        .with_http_client(http_client_fn(move |_, _| connector.clone()));
    let identity = StaticConfiguration {
        web_identity_token_file: token.path().into(),
        role_arn: "arn:aws:iam::1:role/r".into(),
        session_name: "s".into(),
    };
    let provider = WebIdentityTokenCredentialsProvider::builder().configure(&config);
    provide(provider.static_configuration(identity).build(), "web identity").await
}

#[test]
fn fuzz_aws_sts_responses_yield_credentials_or_a_bounded_error_message() {
    let granted = "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult>\
        <Credentials><AccessKeyId>A</AccessKeyId><SecretAccessKey>s</SecretAccessKey>\
        <SessionToken>t</SessionToken><Expiration>2030-01-01T00:00:00Z</Expiration></Credentials>\
        </AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>";
    let refused =
        "<ErrorResponse><Error><Code>C</Code><Message>m</Message></Error></ErrorResponse>";
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let ask =
        |status, body: &[u8]| runtime.block_on(assume_role(FixedResponse(status, body.to_vec())));
    assert_eq!(ask(200, granted.as_bytes()).unwrap().access_key_id(), "A");
    let target = navarch_fuzz::Target::document("aws-sts", &["&#27;", "9999-12-31T23:59:60Z"]);
    target.cases(100).seed(granted).seed(refused).check(|input| {
        let errors = [ask(200, input).err(), Some(ask(403, input).unwrap_err())];
        for text in errors.iter().flatten().map(ToString::to_string) {
            assert!(text.len() < 2_000 && !text.contains(char::is_control), "{text}");
        }
    });
}
