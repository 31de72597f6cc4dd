use std::fs;

use navarch_outbound::kubernetes::{IgnoredKeys, Token};

use super::kubeconfig::Settings;

const CONFIG: &str = "
current-context: a
contexts:
- {name: a, context: {cluster: c, user: u}}
- {name: p, context: {cluster: c, user: program}}
clusters:
- {name: c, cluster: {server: 'https://k.example:6443'}}
users:
- {name: u, user: {tokenFile: token}}
- {name: program, user: {exec: {apiVersion: v1, command: aws, args: [eks]}}}
";

/// Loads `CONFIG` with `old` replaced by `new`, and returns the result and the ignored keys.
fn load(context: &str, old: &str, new: &str) -> (Result<Settings, String>, String) {
    assert!(CONFIG.contains(old), "{old}");
    let folder = tempfile::tempdir().unwrap();
    let (path, mut ignored) = (folder.path().join("config"), IgnoredKeys::default());
    fs::write(&path, CONFIG.replace(old, new)).unwrap();
    let settings = Settings::read(&path, context, &mut ignored);
    if let Ok(Settings { token: Token::File(file), .. }) = &settings {
        assert_eq!(*file, folder.path().join("token"));
    }
    (settings, ignored.names().join(" "))
}

#[test]
fn kubeconfig_keys_that_the_scheduler_cannot_apply_are_named_but_not_refused() {
    const USER: &str = "tokenFile: token";
    for (context, after, added, expected) in [
        ("a", "user: u", "team: ml", "context.team"),
        ("a", "6443'", "proxy: x, tls-server-name: k", "cluster.proxy"),
        ("a", "6443'", "proxy-url: 'socks5://a:b@127.0.0.1:1'", "cluster.proxy-url"),
        ("a", USER, "owner: ann, as: viewer", "user.owner"),
        ("a", USER, "username: ann, password: secret", "user.password user.username"),
        ("a", USER, "auth-provider: {name: oidc}", "user.auth-provider"),
        ("a", USER, "auth-provider: {}", "user.auth-provider"),
        ("a", USER, "client-key-data: YQo=", "user.client-key"),
        ("p", "args: [eks]", "retries: 3", "exec.retries"),
        ("p", "args: [eks]", "interactiveMode: Always", "exec.interactiveMode"),
        ("p", "args: [eks]", "interactiveMode: Sometimes", "exec.interactiveMode"),
    ] {
        let (settings, ignored) = load(context, after, &format!("{after}, {added}"));
        let Settings { config, token, .. } = settings.unwrap();
        assert_eq!(ignored, expected);
        assert!(matches!(token, Token::File(_) | Token::Program(_)), "{added}");
        let user = &config.auth_info;
        assert!(user.auth_provider.is_none() && user.username.is_none(), "{added}");
        assert!(user.client_key_data.is_none() && config.proxy_url.is_none(), "{added}");
    }
}

#[test]
fn kubeconfig_without_a_usable_credential_or_without_verification_is_refused() {
    for (old, new, expected) in [
        ("tokenFile: token", "auth-provider: {name: oidc}", "auth-provider is not supported"),
        ("tokenFile: token", "client-key-data: YQo=", "only one of"),
        ("tokenFile: token", "tokenfile: token", "neither a token nor a certificate"),
        ("tokenFile: token", "token: [a]", "is not a valid kubeconfig"),
        ("6443'", "6443', insecure-skip-tls-verify: true", "insecure-skip-tls-verify is not"),
    ] {
        let error = load("", old, new).0.err().unwrap();
        assert!(error.contains(expected), "{error}");
    }
}
