//! Simulates the capacity limits of zones and reservations.

use serde_json::Value;

use super::{machine_record::MachineRecord, options::CloudOptions, refusal::Refusal};

/// Returns the key in [`CloudOptions::capacity`] for a launch request's reservation or zone.
fn place(body: &Value) -> String {
    match body["reservation"].as_str() {
        Some(id) => format!("reservation:{id}"),
        None => format!("zone:{}", body["zone"].as_str().unwrap_or_default()),
    }
}

/// Rejects a launch request if its reservation is full or, without a reservation, its zone is.
pub(super) fn admit<'a>(
    options: &CloudOptions,
    machines: impl Iterator<Item = &'a MachineRecord>,
    body: &Value,
) -> Result<(), Refusal> {
    let wanted = place(body);
    let Some(&capacity) = options.capacity.get(&wanted) else { return Ok(()) };
    let taken = machines.filter(|one| one.ended_ms.is_none() && place(&one.body) == wanted);
    if taken.count() < capacity as usize {
        return Ok(());
    }
    let instance_type =
        format!("{} in {wanted}", body["instance_type"].as_str().unwrap_or_default());
    Err(Refusal::NoCapacity { instance_type, capacity })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::fake::{CloudOptions, SimulatedCloud};

    #[test]
    fn simulated_zones_and_reservations_have_independent_capacity_limits() {
        let capacity = [("zone:a".to_owned(), 1), ("reservation:r".to_owned(), 1)].into();
        let mut cloud = SimulatedCloud::new(CloudOptions { capacity, ..CloudOptions::default() });
        let requests = [("a", Some("r")), ("a", Some("r")), ("a", None), ("a", None), ("b", None)];
        let launched = requests.iter().enumerate().map(|(key, (zone, reservation))| {
            let body = json!({ "instance_type": "t", "zone": zone, "reservation": reservation });
            cloud.order(&key.to_string(), body.to_string().as_bytes(), 0).is_ok()
        });
        assert_eq!(launched.collect::<Vec<_>>(), [true, false, true, false, true]);
    }
}
