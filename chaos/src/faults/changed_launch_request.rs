use std::{collections::BTreeMap, time::Duration};

use async_trait::async_trait;
use navarch_fake_cloud::audit_log::Effect;
use navarch_provider::{
    Order, OrderSpec, Provider as _,
    http::{HttpOptions, HttpProvider},
};

use super::{
    EffectCheck, Fault, InjectOutcome, TestCluster,
    cloud::{cloud_error, ledger},
};
use crate::error::ChaosError;

/// Repeats one of the group's launch requests with the same idempotency key but different
/// parameters. The cloud must reject the request.
#[derive(Default)]
pub(super) struct ChangedLaunchRequest {
    refused: Option<String>,
}

#[async_trait(?Send)]
impl Fault for ChangedLaunchRequest {
    fn name(&self) -> String {
        "cloud-changed-parameters".to_owned()
    }

    async fn inject(&mut self, cluster: &mut TestCluster) -> Result<InjectOutcome, ChaosError> {
        if !cluster.has_cloud {
            return Ok(InjectOutcome::Skipped("this scenario has no cloud".to_owned()));
        }
        let entries = ledger(cluster).await?;
        let launched = entries.iter().filter(|entry| entry.effect == Effect::Created);
        let Some(key) = launched.filter_map(|entry| entry.idempotency_key.clone()).next_back()
        else {
            return Ok(InjectOutcome::Skipped(
                "the group has not launched any instances yet".to_owned(),
            ));
        };
        let url = format!("http://{}", cluster.group.cloud_address());
        let cloud = HttpProvider::new(HttpOptions::new(url, cluster.host.clock.clone()));
        let cloud = cloud.map_err(|error| cloud_error(error.to_string()))?;
        let spec = OrderSpec {
            name: "changed".to_owned(),
            instance_type: "another-type".to_owned(),
            labels: BTreeMap::new(),
            ..OrderSpec::default()
        };
        let order = Order { instance_id: key.clone(), request_body: spec.request_body() };
        let answer =
            cluster.host.clock.timeout(Duration::from_secs(10), cloud.order(&order, 0)).await;
        match answer {
            Ok(Err(error)) => self.refused = Some(error.to_string()),
            Ok(Ok(machine)) => cluster.violations.push(format!(
                "the cloud returned {} for launch request {key} despite changed parameters",
                machine.id
            )),
            Err(_) => {}
        }
        Ok(InjectOutcome::Injected(vec!["cloud".to_owned()]))
    }

    async fn heal(&mut self, _: &mut TestCluster) -> Result<EffectCheck, ChaosError> {
        Ok(EffectCheck::when(
            self.refused.take().is_some(),
            "the cloud rejecting a repeated launch request with changed parameters",
        ))
    }
}
