//! Capacity Reservations and Capacity Blocks. Source: `CapacityReservation`, EC2 API reference.

use std::collections::BTreeSet;

use serde::Deserialize;

use super::{
    ec2::{Ec2, Purpose, parameters},
    errors::has_code,
    wire::{Instance, Items},
};
use crate::{MachineEnd, ProviderError, Reservation, timestamp};

/// EC2 terminates a Capacity Block's instances this long before the block ends. UltraServers use
/// `ULTRA_SERVER_CLEAN_UP_MS`. Source: "How Amazon EC2 Capacity Blocks work", EC2 user guide.
const CLEAN_UP_MS: u64 = 1_800_000;
const ULTRA_SERVER_CLEAN_UP_MS: u64 = 3_600_000;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ReservationList {
    #[serde(default)]
    capacity_reservation_set: Items<ReservationResource>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ReservationResource {
    capacity_reservation_id: String,
    instance_type: String,
    availability_zone: String,
    available_instance_count: String,
    state: String,
    start_date: String,
    end_date: String,
    end_date_type: String,
    reservation_type: String,
}

/// Reads one reservation, or returns `None` if the region has none with this ID.
pub(super) async fn read(
    ec2: &Ec2,
    region: &str,
    id: &str,
) -> Result<Option<Reservation>, ProviderError> {
    let wanted = parameters([("CapacityReservationId.1", id)]);
    match ec2.call(region, "DescribeCapacityReservations", &wanted, Purpose::Read).await {
        Ok(ReservationList { capacity_reservation_set: found }) => {
            let mut found = found.items.into_iter();
            Ok(found
                .find(|one| one.capacity_reservation_id == id)
                .map(ReservationResource::into_reservation))
        }
        Err(error) if has_code(&error, &["InvalidCapacityReservationId"]) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns when EC2 will terminate each of the instances that run in a reservation.
pub(super) async fn ends(
    ec2: &Ec2,
    region: &str,
    instances: &[Instance],
) -> Result<Vec<MachineEnd>, ProviderError> {
    let ids: BTreeSet<_> = instances.iter().map(Instance::reservation).collect();
    let mut ends = Vec::new();
    for id in ids.into_iter().filter(|id| !id.is_empty()) {
        let Some(reservation) = read(ec2, region, id).await? else { continue };
        ends.extend(instances.iter().filter(|one| one.reservation() == id).map(|one| MachineEnd {
            machine: one.instance_id.clone(),
            at_ms: reservation.reclaimed_at_ms,
            cause: format!("Capacity Block {id}"),
        }));
    }
    Ok(ends)
}

impl ReservationResource {
    fn into_reservation(self) -> Reservation {
        let ends_at_ms =
            timestamp::parse_ms(&self.end_date).ok().filter(|_| self.end_date_type != "unlimited");
        let is_ultra_server =
            ["p6e-", "u-p6e"].iter().any(|one| self.instance_type.starts_with(one));
        let clean_up_ms = if is_ultra_server { ULTRA_SERVER_CLEAN_UP_MS } else { CLEAN_UP_MS };
        // Only a Capacity Block terminates its instances. Other reservations leave them running.
        let reclaimed = ends_at_ms.filter(|_| self.reservation_type == "capacity-block");
        Reservation {
            zone: self.availability_zone,
            instance_type: self.instance_type,
            free: self.available_instance_count.parse().ok(),
            closed_state: Some(self.state).filter(|state| !["", "active"].contains(&&**state)),
            starts_at_ms: timestamp::parse_ms(&self.start_date).ok(),
            ends_at_ms,
            reclaimed_at_ms: reclaimed.map(|at| at.saturating_sub(clean_up_ms)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_capacity_block_terminates_its_instances_before_the_reservation_ends() {
        for (kind, instance_type, minutes) in [
            ("capacity-block", "p5.48xlarge", Some(30)),
            ("capacity-block", "p6e-gb200.36xlarge", Some(60)),
            ("default", "p5.48xlarge", None),
        ] {
            let described = ReservationResource {
                reservation_type: kind.into(),
                instance_type: instance_type.into(),
                end_date: "2027-01-01T11:30:00.000Z".into(),
                ..ReservationResource::default()
            };
            let Reservation { ends_at_ms, reclaimed_at_ms, .. } = described.into_reservation();
            assert_eq!(reclaimed_at_ms.map(|at| (ends_at_ms.unwrap() - at) / 60_000), minutes);
        }
    }

    #[test]
    fn fuzz_ec2_reservations_templates_and_network_cards_are_parsed_without_panic() {
        const WORDS: [&str; 4] = ["1970-01-01T00:00:00Z", "9999-12-30T00:00:00Z", "p6e-", "&#0;"];
        let seed = "<R><reservationType>capacity-block</reservationType><instanceType>p</instanceType>\
            <endDate>2027-01-01T11:30:00Z</endDate><maximumNetworkCards>4</maximumNetworkCards>\
            <efaInfo><maximumEfaInterfaces>4</maximumEfaInterfaces></efaInfo>\
            <networkInterfaceSet><item><deviceIndex>0</deviceIndex></item></networkInterfaceSet></R>";
        navarch_fuzz::Target::document("ec2-launch", &WORDS).cases(500).seed(seed).check(|input| {
            use quick_xml::de::from_str;

            use crate::aws::{efa, template::Template};
            let text = String::from_utf8_lossy(input);
            if let Ok(one) = from_str(&text).map(ReservationResource::into_reservation) {
                assert!(one.reclaimed_at_ms <= one.ends_at_ms);
            }
            let _ = from_str::<Template>(&text).map(|one| one.sets_subnet());
            let _ = from_str(&text).map(|network| efa::cards("p5", &network));
        });
    }
}
