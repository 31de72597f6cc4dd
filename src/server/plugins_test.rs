use async_trait::async_trait;
use navarch_scaling::{
    Decision, Needs, PoolView,
    metrics_source::{MetricsQuery, PoolMetricValues},
};

use super::*;

struct Named(&'static str);

#[async_trait]
impl MetricsSource for Named {
    fn name(&self) -> &str {
        self.0
    }

    async fn figures(&self, _: MetricsQuery<'_>) -> PoolMetricValues {
        PoolMetricValues::default()
    }
}

impl Autoscaler for Named {
    fn name(&self) -> &str {
        self.0
    }

    fn needs(&self) -> Needs {
        Needs::default()
    }

    fn decide(&self, view: &PoolView) -> Decision {
        Decision::within_limits(view)
    }
}

#[test]
fn invalid_or_duplicate_plugin_names_are_rejected() {
    let source = |name| Plugins::default().metrics_source(Arc::new(Named(name)));
    assert_eq!(source("x-jobs").metrics().unwrap().len(), 1);
    let refused = source("heartbeats").metrics().err().unwrap().to_string();
    assert!(refused.contains(r#"metrics source "heartbeats": a custom name must be `x-`"#));
    let twice = source("x-jobs").metrics_source(Arc::new(Named("x-jobs")));
    assert_eq!(twice.metrics().err(), Some(PluginError::SameSource("x-jobs".to_owned())));
    let named = |name| Plugins::default().autoscaler("training", Arc::new(Named(name)));
    assert!(named("reactive").autoscalers().is_err());
    let autoscalers = named("x-own").autoscalers().unwrap();
    assert_eq!(autoscalers.custom_name("training").as_deref(), Some("x-own"));
}
