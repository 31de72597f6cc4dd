use super::*;

fn headers(token: &str) -> HeaderMap {
    let mut headers = HeaderMap::new();
    headers.insert(header::AUTHORIZATION, HeaderValue::from_str(token).unwrap());
    headers
}

#[test]
fn shared_bearer_tokens_authenticate_callers_as_operator_or_agent() {
    let tokens = Tokens { operator: Some("root".into()), agent: Some("node".into()) };
    let principals = [
        ("Bearer root", Some(Principal::Operator)),
        ("bearer root", Some(Principal::Operator)),
        ("Bearer node", Some(Principal::Agent)),
        ("Bearer roo", None),
        ("Bearer ", None),
        ("Basic root", None),
        ("x", None),
    ];
    for (token, principal) in principals {
        assert_eq!(tokens.admit(&headers(token)).ok(), principal, "{token}");
    }
    assert!(tokens.admit(&HeaderMap::new()).is_err());
    assert_eq!(Tokens::default().admit(&HeaderMap::new()).ok(), Some(Principal::Operator));
}

#[test]
fn host_is_parsed_from_address_or_url() {
    for (address, host) in [
        ("https://R1.example:50051/", Some("r1.example")),
        ("127.0.0.1:1", Some("127.0.0.1")),
        ("[::1]:50051", Some("[::1]")),
        ("localhost", Some("localhost")),
        ("a b", None),
    ] {
        assert_eq!(host_of(address).as_deref(), host, "{address}");
    }
}
