//! Reads and records the acts of instances: terminations and the claims of hosts.
//!
//! The log holds them from feature level 5 on. At level 4, this leader keeps them in memory, and
//! guesses what earlier leaders have sent.

use std::{collections::BTreeMap, sync::Arc};

use navarch_fleet::{FleetState, Instance, InstanceId, InstanceState, LogTime};
use navarch_host::Mutex;
use navarch_proto::fleet::{Act, RecordAct, act::State, proposal::Kind};
use navarch_store::leader::LeaderSession;

/// How soon after its decision a termination is sent at the latest, in milliseconds.
const SENT_WITHIN_MS: u64 = 5_000;

/// One controller's handle to the acts.
#[derive(Clone, Default)]
pub(crate) struct Acts(Arc<Mutex<Unlogged>>);

#[derive(Default)]
struct Unlogged {
    /// When the controller first ran. It knows of every request since then.
    started_at: Option<LogTime>,
    /// Each act, with the time at which its instance entered the state that it belongs to.
    acts: BTreeMap<InstanceId, (LogTime, Act)>,
}

impl Acts {
    /// Begins a run of the controller.
    pub(crate) fn refresh(&self, fleet: &FleetState, now_ms: u64) {
        let mut own = self.0.lock();
        own.started_at.get_or_insert(LogTime::from_ms(now_ms));
        own.acts.retain(|id, (since, _)| {
            fleet.instance(id.as_str()).is_some_and(|one| one.state_since == *since)
        });
    }

    /// Returns the act of an instance's current state.
    pub(crate) fn of(&self, fleet: &FleetState, instance: &Instance) -> Act {
        let own = self.0.lock();
        let known = own.acts.get(&instance.id).map(|(_, act)| act);
        if fleet.records_machines() {
            let logged = fleet.instance(instance.id.as_str()).and_then(|one| one.logged_act());
            // The host of a claim from before the level rose is not in the log.
            let claim = known.filter(|_| instance.state == InstanceState::Provisioning);
            return logged.or(claim).cloned().unwrap_or_default();
        }
        let may_be_sent = instance.state == InstanceState::Terminating
            && (Some(instance.state_since.plus_ms(SENT_WITHIN_MS)) <= own.started_at
                || instance.state_since < fleet.session().opened_at);
        let state = if may_be_sent { State::Sent } else { State::Wanted };
        known.cloned().unwrap_or(Act { state: state.into(), ..Act::default() })
    }

    /// Records the progress of an instance's act, unless nothing has changed.
    pub(crate) async fn record(
        &self,
        leader: &LeaderSession,
        instance: &Instance,
        record: RecordAct,
    ) -> Result<(), String> {
        let fleet = leader.view().fleet;
        let before = self.of(&fleet, instance);
        let mut after = Act { host: record.host.clone(), ..before.clone() };
        after.advance(record.state(), &record.answer, leader.now_ms());
        if !fleet.records_machines() {
            self.0.lock().acts.insert(instance.id.clone(), (instance.state_since, after));
        } else if after != before || record.is_request {
            let record = RecordAct { instance_id: instance.id.to_string(), ..record };
            drop(fleet);
            leader.check_lease().map_err(|error| error.to_string())?;
            leader.propose(Kind::RecordAct(record)).await.map_err(|error| error.to_string())?;
        }
        Ok(())
    }
}

/// Returns the record of an act that has entered `state`, with the provider's error if it gave one.
pub(crate) fn progress(state: State, answer: &str) -> RecordAct {
    let answer = crate::reasons::truncate_reason(answer.to_owned());
    RecordAct { state: state.into(), answer, ..RecordAct::default() }
}
