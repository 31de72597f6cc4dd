use navarch_host::Clock;
use serde_json::Value;

use super::*;
use crate::{
    labels,
    launch_ambiguity_test::{Response, serve, spec},
};

/// Returns a machine that Navarch launched as `m`, and that is now called `name`.
fn instance(name: &str) -> Value {
    json!({
        "id": "b", "name": name, "status": "active", "region": {"name": "r"},
        "instance_type": {"name": "t", "specs": {}},
        "tags": [{"key": "navarch-instance", "value": "m"}],
    })
}

fn ok(data: &Value) -> Response {
    (200, json!({ "data": data }).to_string())
}

async fn lambda(responses: Vec<Response>) -> LambdaProvider {
    let caller = Caller { user_agent: "test", clock: &Clock::system() };
    LambdaProvider::new(&spec(&serve(responses).await, &[]), "key".into(), caller).unwrap()
}

#[tokio::test]
async fn renamed_lambda_machine_is_still_found_even_if_another_machine_takes_its_old_name() {
    let mut foreign = instance("m");
    (foreign["id"], foreign["tags"]) = (json!("a"), json!([]));
    let provider = lambda(vec![ok(&json!([foreign, instance("do-not-delete")]))]).await;
    assert_eq!(provider.list((labels::INSTANCE, "m")).await.unwrap()[0].id, "m");
    assert_eq!(provider.id_of("m").await.unwrap().unwrap(), "b");
}

#[tokio::test]
async fn lambda_machine_counts_as_gone_only_if_the_lambda_api_reports_it_as_not_found() {
    let gateway = || (404, "<html>Not Found</html>".to_owned());
    let gone = (404, json!({"error": {"code": "global/object-does-not-exist"}}).to_string());
    let (listed, unlisted) = (ok(&json!([instance("m")])), ok(&json!([])));
    let provider =
        lambda(vec![listed, unlisted, ok(&instance("m")), gateway(), gateway(), gone]).await;
    assert_eq!(provider.machines().await.unwrap().len(), 1);
    assert!(provider.machines().await.unwrap().is_empty());
    assert!(provider.get("m").await.unwrap().is_some());
    assert!(provider.get("m").await.is_err() && provider.terminate("m", 1).await.is_err());
    assert!(provider.get("m").await.unwrap().is_none());
}
