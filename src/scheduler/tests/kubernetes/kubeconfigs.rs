use std::fs;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use navarch_host::Clock;
use navarch_scheduler::Scheduler as _;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, copy_bidirectional},
    net::{TcpListener, TcpStream},
};

use crate::{
    cluster::{ADMIN, Binaries, Cluster},
    settled::client,
};

const SECRET: &str = "very-secret";

#[tokio::test]
async fn kubeconfig_keys_are_applied_and_unsupported_keys_are_named_in_the_error() {
    let binaries = match Binaries::find() {
        Ok(binaries) => binaries,
        Err(why) => return navarch_testing::skip(&why),
    };
    let cluster = Cluster::start(&binaries).await;
    cluster_keys_are_applied(&cluster).await;
    user_keys_are_applied(&cluster).await;
    plugins_return_tokens_or_certificates(&cluster).await;
    replaced_credentials_are_picked_up(&cluster).await;
    unsupported_keys_are_named(&cluster).await;
}

/// Takes a snapshot with the given kubeconfig keys, and returns its error or an empty string.
async fn error(cluster: &Cluster, cluster_keys: Value, user: Value) -> String {
    let result = match client(cluster.kubeconfig(cluster_keys, user), Clock::system()) {
        Ok(scheduler) => scheduler.snapshot().await.map(drop),
        Err(error) => Err(error),
    };
    let error = result.err().map(|error| error.to_string()).unwrap_or_default();
    assert!(!error.contains(SECRET) && !error.contains(ADMIN), "{error}");
    error
}

#[track_caller]
fn assert_error(error: &str, expected: &str) {
    assert!(error.contains(expected) && error.is_empty() == expected.is_empty(), "{error}");
}

/// Starts a proxy that connects every CONNECT request to the cluster, and returns its URL.
async fn start_tunnel(cluster: &Cluster) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let server = cluster.url.trim_start_matches("https://").to_owned();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let mut upstream = TcpStream::connect(&server).await.unwrap();
            tokio::spawn(async move {
                let (mut stream, mut head) = (BufReader::new(stream), String::new());
                while !head.ends_with("\r\n\r\n") && stream.read_line(&mut head).await? > 0 {}
                stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
                copy_bidirectional(&mut stream, &mut upstream).await
            });
        }
    });
    url
}

async fn cluster_keys_are_applied(cluster: &Cluster) {
    // The socket is bound but does not listen, so it refuses connections.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let closed = format!("https://{}", socket.local_addr().unwrap());
    for (keys, expected) in [
        (json!({ "tls-server-name": "kubernetes.default", "proxy-url": "" }), ""),
        (json!({ "proxy": "x", "proxy-url": format!("socks5://a:{SECRET}@127.0.0.1:1") }), ""),
        (json!({ "tls-server-name": "other.example" }), "not valid for name \"other.example\""),
        (json!({ "server": closed }), "cannot connect to the API server"),
        (json!({ "server": closed, "proxy-url": start_tunnel(cluster).await }), ""),
    ] {
        assert_error(&error(cluster, keys, json!({ "token": ADMIN })).await, expected);
    }
}

async fn user_keys_are_applied(cluster: &Cluster) {
    let (certificate, key) = cluster.admin_certificate();
    fs::write(cluster.path("user.crt"), &certificate).unwrap();
    fs::write(cluster.path("token"), format!("{ADMIN}\n")).unwrap();
    let key = STANDARD.encode(key);
    for (user, expected) in [
        (json!({ "client-certificate": "user.crt", "client-key-data": key, "token": "" }), ""),
        (json!({ "token": SECRET, "tokenFile": "token" }), ""),
        (json!({ "token": ADMIN, "tokenFile": "absent" }), ""),
        (json!({ "token": ADMIN, "tokenFile": "" }), ""),
        (json!({ "token": ADMIN, "username": "ann", "password": SECRET, "team": "ml" }), ""),
        (json!({ "token": ADMIN, "as": "ann" }), "User \"ann\" cannot list resource \"nodes\""),
        (json!({ "token": ADMIN, "as": "ann", "as-groups": ["system:masters"] }), ""),
        (json!({ "token": SECRET }), "rejected Navarch's token or certificate"),
        (json!({ "token": format!("{SECRET}\n") }), "contains a line break"),
    ] {
        assert_error(&error(cluster, json!({}), user).await, expected);
    }
}

async fn plugins_return_tokens_or_certificates(cluster: &Cluster) {
    let script = "echo \"$KUBERNETES_EXEC_INFO\" >>\"$0.log\"\nprintf %s \"$OUTPUT\"\n";
    fs::write(cluster.path("login"), script).unwrap();
    let (certificate, key) = cluster.admin_certificate();
    for (status, expected) in [
        (json!({ "token": ADMIN }), ""),
        (json!({ "clientCertificateData": certificate, "clientKeyData": key }), ""),
        (json!(SECRET), "output is not an ExecCredential"),
    ] {
        let exec = json!({
            "apiVersion": "client.authentication.k8s.io/v1", "provideClusterInfo": true,
            "command": "sh", "args": [cluster.path("login")], "interactiveMode": "IfAvailable",
            "env": [{ "name": "OUTPUT", "value": json!({ "status": status }).to_string() }],
        });
        assert_error(&error(cluster, json!({}), json!({ "exec": exec })).await, expected);
    }
    let log = fs::read_to_string(cluster.path("login.log")).unwrap();
    assert_eq!(log.lines().filter(|info| info.contains(&cluster.url)).count(), 3, "{log}");
}

async fn replaced_credentials_are_picked_up(cluster: &Cluster) {
    let with_file = cluster.kubeconfig(json!({}), json!({ "tokenFile": "rotated" }));
    let with_token = cluster.kubeconfig(json!({}), json!({ "token": SECRET }));
    fs::write(cluster.path("rotated"), SECRET).unwrap();
    for (kubeconfig, file) in
        [(with_file, cluster.path("rotated")), (with_token.clone(), with_token)]
    {
        let scheduler = client(kubeconfig, Clock::system()).unwrap();
        scheduler.snapshot().await.unwrap_err();
        fs::write(&file, fs::read_to_string(&file).unwrap().replace(SECRET, ADMIN)).unwrap();
        scheduler.snapshot().await.unwrap();
    }
}

async fn unsupported_keys_are_named(cluster: &Cluster) {
    for (keys, expected) in [
        (json!({ "insecure-skip-tls-verify": true }), "insecure-skip-tls-verify is not supported"),
        (json!({ "certificate-authority": "absent" }), "`certificate-authority`"),
    ] {
        assert_error(&error(cluster, keys, json!({ "token": SECRET })).await, expected);
    }
    let version1 = STANDARD.encode(include_str!("version1.crt"));
    let key = STANDARD.encode(cluster.admin_certificate().1);
    for (user, expected) in [
        (json!({ "auth-provider": { "name": "oidc" } }), "auth-provider is not supported"),
        (json!({ "username": "ann", "password": SECRET }), "username is not supported"),
        (json!({ format!("token:{SECRET}"): null }), "neither a token nor a certificate"),
        (json!({ "client-certificate-data": version1, "client-key-data": key }), "X.509 version 1"),
        (json!({ "token": [SECRET] }), "is not a valid kubeconfig"),
        (json!({}), "neither a token nor a certificate"),
    ] {
        assert_error(&error(cluster, json!({}), user).await, expected);
    }
}
