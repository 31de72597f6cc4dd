//! Zones and reservations that fill up.

use serde_json::Value;

use super::{machine_record::MachineRecord, options::CloudOptions, refusal::Refusal};

/// Returns the key in [`CloudOptions::capacity`] of the place that a launch request asks for.
fn place(body: &Value) -> String {
    match body["reservation"].as_str() {
        Some(id) => format!("reservation:{id}"),
        None => format!("zone:{}", body["zone"].as_str().unwrap_or_default()),
    }
}

/// Refuses a launch request whose reservation, or else whose zone, is full.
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
    fn zones_and_reservations_fill_up_separately() {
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
