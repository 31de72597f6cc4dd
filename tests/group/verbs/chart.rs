//! Tests the CLI commands that the Helm chart runs. `tests/peers/existing_kubernetes.py` runs them
//! in a real cluster, and is the only test that may request a reboot.

use std::{
    collections::BTreeMap,
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt as _,
    sync::{Arc, Mutex},
};

use axum::{Router, extract::State};
use http::{StatusCode, Uri};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::cli::{Cli, text};

type Secrets = Arc<Mutex<BTreeMap<String, Value>>>;

pub(super) async fn run(cli: &Cli<'_>) {
    reset(cli).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let server = format!("http://{}", listener.local_addr().unwrap());
    let kubeconfig = json!({
        "current-context": "a",
        "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
        "clusters": [{"name": "a", "cluster": {"server": server}}],
        "users": [{"name": "a", "user": {}}],
    });
    fs::write(cli.folder().join("kubeconfig"), kubeconfig.to_string()).unwrap();
    let stored = Secrets::default();
    let router = Router::new().fallback(api_server).with_state(Arc::clone(&stored));
    tokio::select! {
        () = secrets(cli, &stored) => {}
        _ = axum::serve(listener, router).into_future() => panic!("the API server stopped"),
    }
}

async fn api_server(State(stored): State<Secrets>, uri: Uri, body: String) -> (StatusCode, String) {
    let mut stored = stored.lock().unwrap();
    if let Ok(secret) = serde_json::from_str::<Value>(&body) {
        stored.insert(text(&secret, "/metadata/name"), secret);
        return (StatusCode::CREATED, body);
    }
    let found = stored.get(uri.path().rsplit('/').next().unwrap());
    found.map_or((StatusCode::NOT_FOUND, String::new()), |one| (StatusCode::OK, one.to_string()))
}

async fn secrets(cli: &Cli<'_>, stored: &Secrets) {
    let line = "chart-secrets --kubeconfig kubeconfig --tls tls --tokens tokens --agent agent \
                --create tls,tokens,agent --hosts a";
    cli.shows(line, json!("tls, tokens, agent")).await;
    let first = stored.lock().unwrap().clone();
    let (tls, token) = (&first["tls"]["data"], &first["tokens"]["data"]["NAVARCH_AGENT_TOKEN"]);
    assert!(tls["a-key.pem"].is_string() && tls["ca-key.pem"].is_null());
    let for_agents = json!({"ca.pem": tls["ca.pem"], "NAVARCH_AGENT_TOKEN": token});
    assert_eq!(first["agent"]["data"], for_agents);
    cli.output(line).await;
    assert_eq!(*stored.lock().unwrap(), first);
    stored.lock().unwrap().remove("tls");
    assert!(cli.try_output(line).await.unwrap_err().contains("ca.pem in Secret agent differs"));
}

async fn reset(cli: &Cli<'_>) {
    let line = "agent repair reset-gpu --root-dir host";
    assert!(cli.try_output(line).await.unwrap_err().contains("exit status: 78"));
    let driver = cli.folder().join("host/home/kubernetes/bin/nvidia");
    let script = "#!/bin/sh\ncase $1 in\n--query*) echo 'GPU-a, Disabled'; echo 'GPU-b, Enabled' ;;\n\
                  *) echo \"$*\" >>calls; echo 'All done.' ;;\nesac\n";
    for (name, content) in [("lib64/libnvidia-ml.so.1", ""), ("bin/nvidia-smi", script)] {
        let path = driver.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, content).unwrap();
        fs::set_permissions(&path, Permissions::from_mode(0o755)).unwrap();
    }
    cli.shows(line, json!("All done.")).await;
    let calls = fs::read_to_string(cli.folder().join("calls")).unwrap();
    assert_eq!(calls, "-i GPU-b -pm 0\n--gpu-reset\n-i GPU-b -pm 1\n");
}
