use std::{collections::BTreeMap, time::Duration};

use navarch_provider::{
    Machine, MachineState, Order, Provider, ProviderError, RetryAdvice, Termination,
    http::{HttpOptions, HttpProvider},
    labels,
};
use secrecy::SecretString;
use serde_json::json;

use crate::support::{Cloud, order, passing, spec};

#[tokio::test]
async fn http_provider_launches_reads_and_terminates_on_fake_cloud() {
    let cloud = Cloud::start().await;
    let provider = cloud.provider();
    let launched = provider.order(&order("i-1", "p"), 41).await.unwrap();
    assert_eq!(launched.state, MachineState::Provisioning);
    assert_eq!(provider.order(&order("i-1", "p"), 42).await.unwrap(), launched);
    assert_eq!(provider.get(&launched.id).await.unwrap(), Some(launched.clone()));
    assert_eq!(provider.get("m-none").await.unwrap(), None);
    assert_eq!(provider.get("../instance-types").await.unwrap(), None);
    assert_eq!(provider.terminate(&launched.id, 43).await, Ok(Termination::Accepted));
    cloud.time.advance(Duration::from_secs(1)).await;
    assert_eq!(provider.terminate(&launched.id, 43).await, Ok(Termination::Gone));
    assert_eq!(provider.terminate("m-none", 43).await, Ok(Termination::NeverExisted));
    assert_eq!(provider.instance_types().await.unwrap().len(), 11);
    let ledger = cloud.ledger().await;
    let sessions: Vec<_> = ledger.iter().map(|line| line["session"].clone()).collect();
    assert_eq!(sessions[..2], [json!(41), json!(42)]);
    assert!(ledger[0]["caller"].as_str().unwrap().starts_with("navarch/"));
}

#[tokio::test]
async fn provider_list_returns_machines_from_all_pages() {
    let cloud = Cloud::start().await;
    let provider = cloud.provider();
    for number in 0..1_203 {
        let pool = if number < 1_200 { "p" } else { "q" };
        provider.order(&order(&format!("i-{number}"), pool), 1).await.unwrap();
    }
    let listed = provider.list((labels::POOL, "p")).await.unwrap();
    assert_eq!(listed.len(), 1_200);
    assert!(listed.is_sorted_by(|left, right| left.id < right.id));
    assert_eq!(provider.list((labels::POOL, "none")).await.unwrap(), []);
}

#[tokio::test]
async fn provider_client_maps_each_launch_error_from_the_cloud_to_the_matching_error_variant() {
    let cloud = Cloud::start_with(|options| {
        options.cloud.capacity = BTreeMap::from([("l4-1x".to_owned(), 0)]);
        options.cloud.quota = 1;
        options.token = Some(SecretString::from("t"));
    })
    .await;
    let stranger = cloud.provider().order(&order("i", "p"), 1).await.unwrap_err();
    assert!(matches!(stranger, ProviderError::Unauthorized(_)), "{stranger}");
    let mut options = HttpOptions::new(&cloud.url, cloud.clock.clone());
    options.token = Some(SecretString::from("t"));
    let provider = HttpProvider::new(options).unwrap();
    let full = provider.order(&order("i", "p"), 1).await.unwrap_err();
    assert!(matches!(full, ProviderError::Capacity(_)), "{full}");
    let nonsense = Order::new("i", &spec("p", ""));
    let nonsense = provider.order(&nonsense, 1).await.unwrap_err();
    assert!(matches!(nonsense, ProviderError::Invalid(_)), "{nonsense}");
    provider.order(&Order::new("i", &spec("p", "a10-1x")), 1).await.unwrap();
    let other = provider.order(&Order::new("i", &spec("q", "a10-1x")), 1).await.unwrap_err();
    assert!(matches!(other, ProviderError::Ambiguous(_)), "{other}");
    let quota = provider.order(&Order::new("j", &spec("p", "a10-1x")), 1).await.unwrap_err();
    assert!(matches!(quota, ProviderError::Quota(_)), "{quota}");
}

/// Retries a launch request until it succeeds or fails permanently, like the provisioner.
async fn settle(provider: &dyn Provider, order: &Order) -> Result<Machine, ProviderError> {
    loop {
        match provider.order(order, 1).await {
            Ok(machine) => return Ok(machine),
            Err(error) => match error.conclusion() {
                RetryAdvice::Final => return Err(error),
                RetryAdvice::Wait(_) | RetryAdvice::Ambiguous => {}
            },
        }
    }
}

#[tokio::test]
async fn retrying_launches_with_unknown_outcome_creates_one_machine_per_idempotency_key() {
    for seed in 0..6 {
        let cloud = Cloud::start().await;
        let provider = cloud.provider();
        let kinds = [
            ("success_then_timeout", 100),
            ("delayed_commit", 3_000),
            ("rate_limited", 0),
            ("error_before", 0),
            ("error_after", 0),
            ("slow", 200),
            ("spurious_404", 0),
        ];
        let faults: Vec<_> = kinds
            .iter()
            .map(|(kind, delay_ms)| json!({"kind": kind, "rate": 0.25, "delay_ms": delay_ms}))
            .collect();
        cloud.faults(json!({"seed": seed, "faults": faults})).await;
        let orders: Vec<Order> = (0..12).map(|number| order(&format!("i-{number}"), "p")).collect();
        let settled =
            futures::future::join_all(orders.iter().map(|order| settle(&provider, order)));
        let machines = passing(&cloud.time, settled).await;
        cloud.faults(json!({"faults": []})).await;
        cloud.time.advance(Duration::from_secs(60)).await;
        let listed = provider.list((labels::POOL, "p")).await.unwrap();
        let keys = |machines: &[Machine]| -> Vec<(String, String)> {
            let mut keys: Vec<_> = machines
                .iter()
                .map(|machine| (machine.idempotency_key.clone(), machine.id.clone()))
                .collect();
            keys.sort();
            keys
        };
        let launched: Vec<Machine> = machines.into_iter().map(Result::unwrap).collect();
        assert_eq!(launched.len(), 12);
        assert_eq!(keys(&launched), keys(&listed), "seed {seed}");
        let ledger = cloud.ledger().await;
        let mut created: Vec<_> = ledger
            .iter()
            .filter(|line| line["effect"] == "created")
            .map(|line| line["idempotency_key"].to_string())
            .collect();
        let all = created.len();
        created.sort();
        created.dedup();
        assert_eq!((created.len(), all), (12, 12), "seed {seed}");
    }
}

#[tokio::test]
async fn retrying_a_termination_with_unknown_outcome_confirms_that_the_machine_is_gone() {
    let cloud = Cloud::start().await;
    let provider = cloud.provider();
    let machine = provider.order(&order("i", "p"), 1).await.unwrap();
    let faults = [json!({"kind": "error_after"})];
    cloud.faults(json!({"faults": faults})).await;
    let lost = provider.terminate(&machine.id, 1).await.unwrap_err();
    assert_eq!(lost.conclusion(), RetryAdvice::Ambiguous);
    cloud.faults(json!({"faults": []})).await;
    cloud.time.advance(Duration::from_secs(1)).await;
    assert_eq!(provider.terminate(&machine.id, 1).await, Ok(Termination::Gone));
}
