//! Tests of the configuration history, and of user sign-in sessions across configuration changes.

use navarch_fleet::{FleetState, HIGHEST_LEVEL, LogTime};
use navarch_proto::{
    api::TokenRole,
    fleet::{
        ApplyFleetSpec, CreateToken, FleetSpec, Issuer, RejectionCode, RevokeToken, SignInProof,
        proposal::Kind,
    },
};

use crate::harness::Fleet;

fn change(fleet: &Fleet, edit: impl FnOnce(&mut FleetSpec)) -> Kind {
    let mut spec = FleetSpec::clone(fleet.state.spec().unwrap());
    edit(&mut spec);
    Kind::ApplyFleetSpec(ApplyFleetSpec {
        spec: Some(spec),
        compared_revision: fleet.state.spec_revision(),
        if_unchanged: fleet.state.level() >= 2,
        ..Default::default()
    })
}

fn grow(fleet: &Fleet) -> Kind {
    change(fleet, |spec| spec.pools[0].max_nodes += 1)
}

fn set_issuer(fleet: &mut Fleet, audience: &str) {
    let issuer =
        Issuer { name: "corp".to_owned(), audience: audience.to_owned(), ..Default::default() };
    fleet
        .accept(change(fleet, |spec| spec.settings.get_or_insert_default().issuers = vec![issuer]));
}

fn sign_in(fleet: &Fleet, id: &str) -> Kind {
    let proof = SignInProof {
        subject: "u1".to_owned(),
        valid_until_ms: fleet.now_ms + 1_000,
        spec_revision: fleet.state.spec_revision(),
    };
    Kind::CreateToken(CreateToken {
        id: id.to_owned(),
        name: "corp/u1".to_owned(),
        role: TokenRole::Viewer.into(),
        secret_hash: vec![1; 32].into(),
        expires_ms: fleet.now_ms + 60_000,
        sign_in: Some(proof),
        ..Default::default()
    })
}

fn restored(fleet: &Fleet) -> FleetState {
    let mut bytes = Vec::new();
    fleet.state.write_snapshot(&mut bytes).unwrap();
    FleetState::read_snapshot(&mut &*bytes).unwrap()
}

fn open_sessions(fleet: &Fleet) -> Vec<String> {
    restored(fleet)
        .user_sessions()
        .filter(|one| !one.is_expired(LogTime::from_ms(fleet.now_ms)))
        .map(|one| one.id.to_string())
        .collect()
}

#[test]
fn config_history_is_recorded_from_feature_level_2_and_keeps_the_last_50_revisions() {
    for (level, changes, expected) in [(1, 1, 0..0), (2, 1, 1..3), (HIGHEST_LEVEL, 60, 12..62)] {
        let mut fleet = Fleet::at_level(level);
        for _ in 0..changes {
            fleet.accept(grow(&fleet));
        }
        assert!(restored(&fleet).spec_history().map(|(number, _)| number).eq(expected));
    }
}

#[test]
fn config_change_or_sign_in_based_on_an_outdated_configuration_is_rejected_as_stale() {
    let mut fleet = Fleet::configured();
    let late = [grow(&fleet), sign_in(&fleet, "a")];
    set_issuer(&mut fleet, "navarch");
    for kind in late {
        assert_eq!(fleet.reject(kind), RejectionCode::Stale);
    }
}

#[test]
fn user_sessions_end_on_revocation_or_issuer_change_and_id_tokens_cannot_be_reused() {
    let mut fleet = Fleet::configured();
    set_issuer(&mut fleet, "navarch");
    for id in ["a", "b"] {
        fleet.accept(sign_in(&fleet, id));
    }
    fleet.accept(Kind::RevokeToken(RevokeToken { name: "/a".to_owned(), ..Default::default() }));
    fleet.accept(grow(&fleet));
    assert_eq!(open_sessions(&fleet), ["b"]);
    assert_eq!(fleet.reject(sign_in(&fleet, "a")), RejectionCode::AlreadyExists);
    set_issuer(&mut fleet, "other");
    assert_eq!(open_sessions(&fleet), [""; 0]);
    fleet.advance(1_000);
    fleet.accept(sign_in(&fleet, "c"));
    assert_eq!((fleet.state.user_sessions().count(), fleet.state.tokens().count()), (1, 0));
}
