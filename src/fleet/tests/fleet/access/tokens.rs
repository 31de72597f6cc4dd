//! Tests of API tokens and the audit log.

use navarch_fleet::{FleetState, LogTime, limits::MAX_EVENTS};
use navarch_proto::{
    api::TokenRole,
    fleet::{
        CreateToken, Envelope, HoldPool, RejectionCode, RevokeToken, RotateToken, ScalePool,
        proposal::Kind,
    },
};

use crate::harness::{Fleet, rejection};

const HOUR_MS: u64 = 3_600_000;

fn create(id: &str, name: &str, expires_ms: u64) -> Kind {
    Kind::CreateToken(CreateToken {
        id: id.to_owned(),
        name: name.to_owned(),
        role: TokenRole::Viewer.into(),
        secret_hash: vec![1; 32].into(),
        expires_ms,
        ..CreateToken::default()
    })
}

/// Returns the first byte of each currently valid secret hash.
fn valid_secrets(fleet: &Fleet, id: &str) -> Vec<u8> {
    let now = LogTime::from_ms(fleet.now_ms);
    let token = fleet.state.token(id);
    token.map(|token| token.hashes(now).map(|hash| hash[0]).collect()).unwrap_or_default()
}

#[test]
fn rotated_token_accepts_the_old_secret_until_its_grace_period_ends() {
    let mut fleet = Fleet::configured();
    let end = fleet.now_ms + 3 * HOUR_MS;
    fleet.accept(create("a", "ada", end));
    fleet.accept(Kind::RotateToken(RotateToken {
        name: "ada".to_owned(),
        secret_hash: vec![2; 32].into(),
        keep_old_ms: HOUR_MS,
        expires_ms: end,
        ..RotateToken::default()
    }));
    assert_eq!(valid_secrets(&fleet, "a"), [2, 1]);
    fleet.advance(HOUR_MS);
    assert_eq!(valid_secrets(&fleet, "a"), [2]);
    fleet.advance(2 * HOUR_MS);
    assert_eq!(valid_secrets(&fleet, "a"), [0; 0], "an expired token has no valid secret");
    let mut bytes = Vec::new();
    fleet.state.write_snapshot(&mut bytes).unwrap();
    let restored = FleetState::read_snapshot(&mut &*bytes).unwrap();
    assert_eq!(restored.token("a"), fleet.state.token("a"));
}

/// A partitioned replica may still accept a revoked token, so the state machine must check the
/// token again.
#[test]
fn proposal_with_a_revoked_token_is_rejected() {
    let mut fleet = Fleet::configured();
    fleet.accept(create("a", "ada", 0));
    let scale_with_token = |fleet: &mut Fleet| {
        let kind =
            Kind::ScalePool(ScalePool { pool: "a".to_owned(), target: 2, ..Default::default() });
        let envelope = Envelope {
            actor: "token:ada".to_owned(),
            token_id: "a".to_owned(),
            origin: "10.1.2.3".to_owned(),
            ..fleet.envelope(kind)
        };
        fleet.apply_envelope(&envelope)
    };
    let scaled = scale_with_token(&mut fleet);
    let event = &scaled.events[0];
    assert_eq!((&*event.token_id, &*event.origin, &*event.pool), ("a", "10.1.2.3", "a"));
    fleet.accept(Kind::RevokeToken(RevokeToken { name: "ada".to_owned(), ..Default::default() }));
    let refused = scale_with_token(&mut fleet);
    assert_eq!(rejection(&refused).code(), RejectionCode::Revoked);
    assert!(refused.events.is_empty());
}

#[test]
fn audit_events_are_kept_after_the_event_log_is_trimmed_and_survive_a_snapshot() {
    let mut fleet = Fleet::at_level(0);
    fleet.raise_level_to(navarch_fleet::HIGHEST_LEVEL);
    fleet.accept(create("a", "ada", 0));
    for number in 0..MAX_EVENTS + 100 {
        let reason = if number % 2 == 0 { "no machines".to_owned() } else { String::new() };
        let hold = Kind::HoldPool(HoldPool { pool: "a".to_owned(), reason, kind: String::new() });
        let envelope = Envelope { actor: "controller:x".to_owned(), ..fleet.envelope(hold) };
        fleet.apply_envelope(&envelope);
        if number == 10 {
            fleet.accept(create("b", "bo", 0));
        }
    }
    let kinds = |state: &FleetState| -> Vec<String> {
        state.audited_since(0).map(|event| event.kind.clone()).collect()
    };
    let (kept, oldest) = (kinds(&fleet.state), fleet.state.first_event_index());
    assert!(kept.ends_with(&["level-raised", "token-created", "token-created"].map(str::to_owned)));
    let last = fleet.state.audited_since(0).last().map(|event| event.index).unwrap();
    assert!(last < oldest, "the event log starts at {oldest}");
    assert_eq!(fleet.state.audited_since(last - 1).count(), 1);
    let mut bytes = Vec::new();
    fleet.state.write_snapshot(&mut bytes).unwrap();
    let restored = FleetState::read_snapshot(&mut &*bytes).unwrap();
    assert_eq!((kinds(&restored), restored.hash()), (kept, fleet.state.hash()));
}

#[test]
fn token_rotation_can_renew_the_expiry_time_by_the_tokens_original_lifetime() {
    let mut fleet = Fleet::configured();
    let end = fleet.now_ms + 3 * HOUR_MS;
    fleet.accept(create("a", "ada", end));
    fleet.accept(create("b", "bo", 0));
    let ends = |fleet: &Fleet, id| fleet.state.token(id).unwrap().expires_at.map(LogTime::as_ms);
    for hours in 1..=2 {
        fleet.advance(HOUR_MS);
        for name in ["ada", "bo"] {
            fleet.accept(Kind::RotateToken(RotateToken {
                name: name.to_owned(),
                secret_hash: vec![2; 32].into(),
                keep_lifetime: true,
                ..RotateToken::default()
            }));
        }
        assert_eq!((ends(&fleet, "a"), ends(&fleet, "b")), (Some(end + hours * HOUR_MS), None));
    }
}

#[test]
fn token_names_must_be_unique_and_well_formed() {
    let mut fleet = Fleet::configured();
    fleet.accept(create("a", "ada", 0));
    assert_eq!(fleet.reject(create("b", "ada", 0)), RejectionCode::AlreadyExists);
    for name in ["", "a b", "a\nb", "a/b", &"x".repeat(65)] {
        assert_eq!(fleet.reject(create("c", name, 0)), RejectionCode::Invalid, "{name:?}");
    }
    let revoke = || Kind::RevokeToken(RevokeToken { name: "ada".to_owned(), ..Default::default() });
    fleet.accept(revoke());
    assert_eq!(fleet.reject(revoke()), RejectionCode::NotFound);
    assert_eq!(valid_secrets(&fleet, "a"), [0; 0]);
    assert_eq!(fleet.kinds_since(0).last().unwrap(), "token-revoked");
}
