use super::*;
use crate::Reservation;

const HOUR_MS: u64 = 3_600_000;

fn now() -> LogTime {
    LogTime::from_ms(1_000_000_000)
}

/// Plans `count` launches, and returns the zones that each could use or why it has none.
fn plan(provider: &str, pool: &str, found: Vec<Reservation>, count: usize) -> Vec<String> {
    let text = format!(
        "providers: {{c: {{region: us-west1, {provider}}}}}\n\
         pools: {{p: {{instance_type: t, max_nodes: 9, {pool}}}}}"
    );
    let spec = navarch_config::parse_fleet(&text, "").unwrap();
    let (pool, provider) = (&spec.pools[0], &spec.providers[0]);
    let reading = (!found.is_empty()).then(|| Arc::new(Reading { at: now(), found }));
    let places = Places { pool, entry: &pool.providers[0], provider, native_type: "t", reading };
    let mut placement = PlacementState::first(&FleetState::default(), pool, now());
    let offered = |_: &str| ["us-west1-a", "us-west1-b"].map(str::to_owned).to_vec();
    let next = |_| match places.list(&placement, now(), offered) {
        Ok(places) => {
            placement.ordered(&places[0]);
            let name = |one: &Place<'_>| {
                let zone = one.zone.replace("us-west1-", "");
                if one.is_full { format!("{zone} (full)") } else { zone }
            };
            places.iter().map(name).collect::<Vec<_>>().join(" ")
        }
        Err(why) => format!("{why:?}"),
    };
    (0..count).map(next).collect()
}

#[test]
fn every_allowed_zone_of_the_region_is_a_launch_candidate() {
    let subnets = "type: aws, subnets: {us-west1-a: s, us-west1-d: t, eu-a: u}";
    for (provider, pool, expected) in [
        ("type: gcp", "", ["a b", "b a"]),
        ("type: gcp, zone: us-east1-b", "", ["a b", "b a"]),
        ("type: gcp, zone: us-west1-c", "", ["c", "c"]),
        ("type: gcp", ", zones: [us-east1-b, us-west1-a]", ["a", "a"]),
        ("type: gcp", ", zones: [us-east1-b]", ["ZonesOutsideRegions"; 2]),
        ("type: fake", "", ["", ""]),
        ("type: fake", ", zones: [x, y]", ["x y", "y x"]),
        ("type: fake", ", zones: [x, y], single_zone: true", ["x y", "x"]),
        (subnets, "", ["a d", "a d"]),
        (subnets, ", efa: true", ["a d", "a"]),
    ] {
        let actual = plan(provider, &format!("provider: c{pool}"), Vec::new(), 2);
        assert_eq!(actual, expected, "{provider}{pool}");
    }
}

#[test]
fn single_zone_pool_waits_for_its_first_launch_to_determine_the_zone() {
    let planned = plan("type: aws", "provider: c, single_zone: true", Vec::new(), 2);
    assert!(planned[0].is_empty() && planned[1].contains("first launch"), "{planned:?}");
}

#[test]
fn capacity_reservation_sets_the_launch_zone_and_blocks_launches_when_it_is_unusable() {
    let open = Reservation { zone: "us-west1-c".into(), free: Some(1), ..Reservation::default() };
    let entry = "providers: [{name: c, reservation: r}]";
    assert_eq!(plan("type: gcp", entry, vec![open.clone()], 2), ["c", "c (full)"]);
    let at = |hours: u64| Some(now().as_ms() + hours * HOUR_MS);
    let scheduled = Some("scheduled".to_owned());
    for (reservation, zones, expected) in [
        (open.clone(), ", zones: [us-west1-a]", "outside the pool's regions and zones"),
        (Reservation { instance_type: "u".into(), ..open.clone() }, "", "is for u, not for t"),
        (Reservation { reclaimed_at_ms: at(1), ..open.clone() }, "", "too soon"),
        (
            Reservation { closed_state: scheduled, starts_at_ms: at(1), ..open.clone() },
            "",
            "begins at",
        ),
    ] {
        let planned = plan("type: gcp", &format!("{entry}{zones}"), vec![reservation], 1);
        assert!(planned[0].contains(expected), "{planned:?}");
    }
    let lasting = Reservation { reclaimed_at_ms: at(2), ..open };
    assert_eq!(plan("type: gcp", entry, vec![lasting], 1), ["c"]);
}
