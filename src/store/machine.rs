use std::{io, sync::Arc};

use bytes::Bytes;
use navarch_cluster::{ApplyFault, InstallError, StateMachine, StateSnapshot};
use navarch_fleet::{Applied, FleetState, HIGHEST_LEVEL, LOWEST_LEVEL};
use prost::Message as _;
use tokio::sync::watch;

/// An immutable fleet state and the log index it reflects. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct View {
    /// The index of the last log entry applied to the state.
    pub index: u64,
    /// The immutable fleet state.
    pub fleet: Arc<FleetState>,
}

/// Maximum size of a Raft log entry that is applied in place. In-place updates block readers, so
/// larger entries such as heartbeat batches are applied to a copy of the fleet state.
const IN_PLACE_BYTES: usize = 4_096;

/// Adapts the fleet state to `cluster`'s state machine trait.
///
/// While a second reference to the state exists, every change copies a path in the persistent maps.
/// To avoid that cost, the published view holds the only reference and is updated in place unless a
/// reader holds it.
pub struct FleetMachine {
    /// A working copy of the fleet state, for the rest of a batch of log entries that cannot be
    /// applied in place. `None` while the published view is the current state.
    copy: Option<FleetState>,
    views: watch::Sender<View>,
}

impl FleetMachine {
    /// Returns a state machine with an empty fleet, and a receiver for its state updates.
    pub fn new() -> (Self, watch::Receiver<View>) {
        let (views, receiver) = watch::channel(View::default());
        (Self { copy: None, views }, receiver)
    }

    /// Applies an entry directly to the published view. Returns `None` if a reader holds the view.
    /// Watchers are not notified until the batch ends.
    fn apply_in_place(
        &self,
        index: u64,
        payload: &[u8],
    ) -> Option<Result<Applied, navarch_fleet::ApplyFault>> {
        let mut applied = None;
        self.views.send_if_modified(|view| {
            applied = Arc::get_mut(&mut view.fleet).map(|state| state.apply(index, payload));
            if let Some(Ok(_)) = applied {
                view.index = index;
            }
            false
        });
        applied
    }
}

impl StateMachine for FleetMachine {
    fn apply(&mut self, index: u64, payload: &[u8]) -> Result<Bytes, ApplyFault> {
        crate::leader::crash_point::pass_entry(payload);
        let is_quick = self.copy.is_none() && payload.len() <= IN_PLACE_BYTES;
        let in_place = is_quick.then(|| self.apply_in_place(index, payload)).flatten();
        let applied = in_place.unwrap_or_else(|| {
            self.copy
                .get_or_insert_with(|| FleetState::clone(&self.views.borrow().fleet))
                .apply(index, payload)
        });
        let applied = applied.map_err(|fault| ApplyFault::new(fault.to_string()))?;
        Ok(Bytes::from(applied.outcome.encode_to_vec()))
    }

    fn batch_applied(&mut self, last_index: u64) {
        match self.copy.take() {
            Some(state) => {
                drop(self.views.send_replace(View { index: last_index, fleet: Arc::new(state) }))
            }
            None => self.views.send_modify(|view| view.index = last_index),
        }
    }

    fn image(&self) -> Box<dyn StateSnapshot> {
        Box::new(FleetImage(self.copy.as_ref().unwrap_or(&self.views.borrow().fleet).clone()))
    }

    fn install(&mut self, _last_index: u64, reader: &mut dyn io::Read) -> Result<(), InstallError> {
        let state = FleetState::read_snapshot(reader)
            .map_err(|error| InstallError::new(error.to_string()))?;
        self.copy = Some(state);
        Ok(())
    }

    fn feature_level(&self) -> u32 {
        self.copy.as_ref().unwrap_or(&self.views.borrow().fleet).level()
    }

    fn lowest_feature_level(&self) -> u32 {
        LOWEST_LEVEL
    }

    fn supported_feature_level(&self) -> u32 {
        HIGHEST_LEVEL
    }
}

pub(super) struct FleetImage(pub(super) FleetState);

impl StateSnapshot for FleetImage {
    fn write_to(&self, writer: &mut dyn io::Write) -> io::Result<()> {
        self.0.write_snapshot(writer)
    }

    fn feature_level(&self) -> u32 {
        self.0.level()
    }
}

#[cfg(test)]
mod tests {
    use navarch_proto::{
        api::RegisterNodeRequest,
        fleet::{Envelope, Proposal, RegisterNode, proposal::Kind},
    };

    use super::*;

    #[test]
    fn published_fleet_view_reflects_exactly_the_log_entries_up_to_its_index() {
        let (mut machine, views) = FleetMachine::new();
        let mut held = Vec::new();
        for index in 1..=40_u64 {
            let request =
                Some(RegisterNodeRequest { node_id: format!("n{index}"), ..Default::default() });
            let proposal = Some(Proposal {
                kind: Some(Kind::RegisterNode(RegisterNode { request, ..Default::default() })),
            });
            let entry =
                Envelope { format: navarch_fleet::ENVELOPE_FORMAT, proposal, ..Default::default() };
            machine.apply(index, &entry.encode_to_vec()).unwrap();
            if index % 4 == 0 {
                machine.batch_applied(index);
                assert_eq!(views.borrow().index, index);
            }
            if index % 5 == 0 {
                held.push(views.borrow().clone());
            }
        }
        for view in held {
            assert_eq!(view.fleet.node_count() as u64, view.index);
        }
    }
}
