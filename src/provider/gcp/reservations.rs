//! Reads capacity reservations. Source: `Reservation` in Compute Engine's discovery document.

use serde::Deserialize;

use super::{GcpProvider, wire::last};
use crate::{ProviderError, Reservation, timestamp};

#[derive(Deserialize)]
struct InZone {
    #[serde(default)]
    reservations: Vec<ReservationResource>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ReservationResource {
    name: String,
    zone: String,
    status: String,
    delete_at_time: String,
    specific_reservation: Machines,
}

/// The machine counts of a reservation, which Google encodes as strings.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Machines {
    count: String,
    in_use_count: String,
    instance_properties: Properties,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Properties {
    machine_type: String,
}

impl GcpProvider {
    /// Reads the reservations with a name. `id` may also be the path of a shared reservation, or of
    /// a block in one: `[projects/PROJECT/reservations/]NAME[/reservationBlocks/BLOCK]`.
    pub(super) async fn read_reservations(
        &self,
        id: &str,
    ) -> Result<Vec<Reservation>, ProviderError> {
        let after = |word: &str| id.split_once(word).and_then(|(_, rest)| rest.split('/').next());
        let project = after("projects/").unwrap_or(&self.project);
        let name = after("reservations/").or(id.split('/').next()).unwrap_or(id);
        let filter = format!("name = \"{name}\"");
        let zones: Vec<InZone> = self.list_aggregated(project, "reservations", &filter).await?;
        let found =
            zones.into_iter().flat_map(|zone| zone.reservations).filter(|one| one.name == name);
        let found: Vec<_> = found.map(ReservationResource::into_reservation).collect();
        if found.is_empty() {
            let message = format!("project {project} has no reservation {name}");
            return Err(ProviderError::Invalid(message));
        }
        Ok(found)
    }
}

impl ReservationResource {
    fn into_reservation(self) -> Reservation {
        let Machines { count, in_use_count, instance_properties } = self.specific_reservation;
        let used = in_use_count.parse().unwrap_or(0);
        let is_open = ["", "READY", "UPDATING"].contains(&self.status.as_str());
        Reservation {
            zone: last(&self.zone).to_owned(),
            instance_type: last(&instance_properties.machine_type).to_owned(),
            free: count.parse().ok().map(|count: u32| count.saturating_sub(used)),
            closed_state: (!is_open).then(|| self.status.to_lowercase()),
            ends_at_ms: timestamp::parse_ms(&self.delete_at_time).ok(),
            ..Reservation::default()
        }
    }
}
