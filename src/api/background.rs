//! The API's background tasks.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use crate::{
    call::Api,
    dispatch::{eligibility::publish_lineage, overload::report_refusals},
    group::administration::record_rejoins,
    metrics::disk::publish_vitals,
};

impl Api {
    /// Runs the API's background tasks until `stop` is canceled: waking command polls, balancing
    /// agents, recording command deliveries, rejoins and failed authentication, sampling pool sizes,
    /// and publishing disk usage, refused clients and the group's lineage.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        let (Self { store, liveness, auth, dispatch, metrics, .. }, replica) =
            (&*self, self.replica());
        let data_dir = auth.settings.get().map(|settings| settings.data_dir.as_path());
        tokio::join!(
            Arc::clone(&dispatch.waiters).run(store.clone(), stop.clone()),
            stop.run_until_cancelled(dispatch.waiters.watch_leader(replica, store.clock())),
            stop.run_until_cancelled(publish_lineage(&self)),
            stop.run_until_cancelled(report_refusals(&self)),
            stop.run_until_cancelled(record_rejoins(&self)),
            stop.run_until_cancelled(self.rebalancer.run(&self)),
            stop.run_until_cancelled(dispatch.deliveries.run(store, replica)),
            stop.run_until_cancelled(auth.failures.run(store, replica)),
            stop.run_until_cancelled(metrics.pool_history.run(
                store,
                liveness,
                &metrics.gpus,
                data_dir,
                &self.spawner
            )),
            stop.run_until_cancelled(publish_vitals(replica, store.clock(), &auth.settings)),
        );
    }
}
