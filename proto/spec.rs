use crate::fleet::{NotifierSpec, PoolSpec, ProviderSpec, ReplaceWebhook};

impl PoolSpec {
    /// Returns whether the pool takes members from a Node selector or a Slurm partition.
    pub fn selects_nodes(&self) -> bool {
        let external = self.external.as_ref().filter(|_| !self.retiring);
        external.is_some_and(|one| !one.node_selector.is_empty() || !one.partition.is_empty())
    }
}

impl ProviderSpec {
    /// Returns whether the provider is in observe mode, in which Navarch launches, repairs and
    /// terminates nothing.
    pub fn observes(&self) -> bool {
        self.options.get("mode").is_some_and(|mode| mode == "observe")
    }
}

impl NotifierSpec {
    /// Returns whether the notifier is Slurm or Kubernetes, which Navarch also polls for nodes and
    /// work.
    pub fn is_scheduler(&self) -> bool {
        self.slurm.is_some() || self.kubernetes.is_some()
    }

    /// Returns whether this notifier connects to a system that runs jobs, so that draining a node
    /// waits for the node's jobs.
    pub fn is_workload_system(&self) -> bool {
        self.is_scheduler() || matches!(self.r#type.as_str(), "webhook" | "custom")
    }

    /// Returns whether the system can say that a node has no work. A webhook without a status URL is
    /// only notified.
    pub fn reports_work(&self) -> bool {
        self.is_workload_system() && (self.r#type != "webhook" || !self.drain_status_url.is_empty())
    }
}

impl ReplaceWebhook {
    /// Returns a webhook notifier with this URL and these headers. Both kinds of webhook share one
    /// client and one set of rules for secrets.
    #[doc(hidden)]
    pub fn to_notifier(&self) -> NotifierSpec {
        let (drain_url, headers) = (self.url.clone(), self.headers.clone());
        NotifierSpec { r#type: "webhook".to_owned(), drain_url, headers, ..NotifierSpec::default() }
    }
}
