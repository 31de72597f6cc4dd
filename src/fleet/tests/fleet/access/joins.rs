//! Tests of nodes that register with a join token and then authenticate with a per-node secret.

use navarch_fleet::{FleetState, HIGHEST_LEVEL, JoinTerms};
use navarch_proto::{
    api::{RegisterNodeRequest, TokenRole},
    fleet::{
        CreateToken, Envelope, ForgetNodeSecret, RejectionCode, RenewNodeSecret, RevokeToken,
        proposal::Kind,
    },
};

use crate::harness::{
    Fleet, accepted, launch_request, launch_result, node_request, register, rejection,
};

fn fleet(uses: u32) -> Fleet {
    fleet_at(HIGHEST_LEVEL, uses)
}

fn fleet_at(level: u32, uses: u32) -> Fleet {
    let mut fleet = Fleet::at_level(level);
    fleet.accept(Kind::CreateToken(CreateToken {
        id: "rack".to_owned(),
        name: "rack-a".to_owned(),
        role: TokenRole::Join.into(),
        secret_hash: vec![1; 32].into(),
        pools: vec!["a".to_owned()],
        nodes: "rack-a-*".to_owned(),
        uses,
        ..CreateToken::default()
    }));
    fleet
}

fn request(id: &str, secret: u8) -> RegisterNodeRequest {
    RegisterNodeRequest { secret_hash: vec![secret; 32], ..node_request(id, &[]) }
}

/// Registers a node with the rack's join token.
fn join(fleet: &mut Fleet, request: RegisterNodeRequest) -> Result<(), RejectionCode> {
    let token_id = "rack".to_owned();
    let envelope = Envelope { token_id, ..fleet.envelope(register(request, "")) };
    let applied = fleet.apply_envelope(&envelope);
    match &applied.outcome.result {
        Some(navarch_proto::fleet::outcome::Result::Rejection(_)) => {
            Err(rejection(&applied).code())
        }
        _ => {
            accepted(&applied);
            Ok(())
        }
    }
}

#[test]
fn join_token_enforces_name_pattern_pool_and_use_limit() {
    let mut fleet = fleet(2);
    assert_eq!(join(&mut fleet, request("rack-b-1", 7)), Err(RejectionCode::Precondition));
    assert_eq!(join(&mut fleet, node_request("rack-a-1", &[])), Err(RejectionCode::Invalid));
    let elsewhere = RegisterNodeRequest {
        secret_hash: vec![7; 32],
        ..node_request("rack-a-1", &[("pool", "b")])
    };
    assert_eq!(join(&mut fleet, elsewhere), Err(RejectionCode::Precondition));
    assert_eq!(join(&mut fleet, request("rack-a-1", 7)), Ok(()));
    let node = fleet.state.node("rack-a-1").unwrap();
    assert_eq!(node.pool.as_ref().unwrap().as_str(), "a");
    assert_eq!(node.secret.as_deref(), Some(&[7; 32]));
    assert_eq!(join(&mut fleet, request("rack-a-1", 7)), Ok(()), "a retry does not consume a use");
    assert_eq!(join(&mut fleet, request("rack-a-1", 8)), Err(RejectionCode::AlreadyExists));
    assert_eq!(join(&mut fleet, request("rack-a-2", 9)), Ok(()));
    assert_eq!(join(&mut fleet, request("rack-a-3", 9)), Err(RejectionCode::Exhausted));
    let name = "rack-a".to_owned();
    fleet.accept(Kind::RevokeToken(RevokeToken { name, ..RevokeToken::default() }));
    assert_eq!(join(&mut fleet, request("rack-a-4", 9)), Err(RejectionCode::Revoked));
}

#[test]
fn node_secret_survives_reregistration_and_snapshots_until_it_is_explicitly_reset() {
    for level in [2, HIGHEST_LEVEL] {
        let mut fleet = fleet_at(level, 0);
        join(&mut fleet, request("rack-a-1", 7)).unwrap();
        fleet.accept(register(node_request("rack-a-1", &[("pool", "a")]), ""));
        assert!(
            fleet.state.node("rack-a-1").unwrap().secret.is_some(),
            "registering without a secret must keep the stored secret"
        );
        let mut bytes = Vec::new();
        fleet.state.write_snapshot(&mut bytes).unwrap();
        let restored = FleetState::read_snapshot(&mut &*bytes).unwrap();
        assert_eq!(restored.node("rack-a-1"), fleet.state.node("rack-a-1"));
        let reset = || {
            let node_id = "rack-a-1".to_owned();
            Kind::ForgetNodeSecret(ForgetNodeSecret { node_id, reason: "new disk".to_owned() })
        };
        fleet.accept(reset());
        if level == 2 {
            assert_eq!(fleet.reject(reset()), RejectionCode::Precondition);
        } else {
            fleet.accept(reset());
        }
        assert!(fleet.state.node("rack-a-1").unwrap().secret.is_none());
        assert_eq!(join(&mut fleet, request("rack-a-1", 8)), Ok(()), "a reset node may rejoin");
    }
}

#[test]
fn rotating_a_node_secret_keeps_the_two_newest_secrets_valid() {
    let mut fleet = fleet(0);
    join(&mut fleet, request("rack-a-1", 7)).unwrap();
    let renew = |secret: u8, next: u8| {
        Kind::RenewNodeSecret(RenewNodeSecret {
            node_id: "rack-a-1".to_owned(),
            secret_hash: vec![secret; 32].into(),
            next_secret_hash: vec![next; 32].into(),
        })
    };
    let known = |fleet: &Fleet| -> Vec<u8> {
        fleet.state.node("rack-a-1").unwrap().secrets().map(|hash| hash[0]).collect()
    };
    fleet.accept(renew(7, 8));
    fleet.accept(renew(7, 8));
    assert_eq!(known(&fleet), [7, 8]);
    assert_eq!(join(&mut fleet, request("rack-a-1", 8)), Ok(()), "the new secret must be valid");
    assert_eq!(known(&fleet), [7, 8]);
    fleet.accept(renew(8, 9));
    assert_eq!(known(&fleet), [8, 9]);
    assert_eq!(fleet.reject(renew(7, 10)), RejectionCode::Precondition);
    let mut bytes = Vec::new();
    fleet.state.write_snapshot(&mut bytes).unwrap();
    let restored = FleetState::read_snapshot(&mut &*bytes).unwrap();
    assert_eq!(restored.node("rack-a-1"), fleet.state.node("rack-a-1"));
}

#[test]
fn join_token_cannot_register_an_instance_of_another_pool() {
    let mut fleet = fleet(0);
    for pool in ["a", "b"] {
        fleet.accept(launch_request(&format!("i-{pool}"), pool));
        fleet.accept(launch_result(&format!("i-{pool}"), &format!("rack-a-{pool}")));
    }
    assert_eq!(join(&mut fleet, request("rack-a-b", 7)), Err(RejectionCode::Precondition));
    assert_eq!(join(&mut fleet, request("rack-a-a", 7)), Ok(()));
}

#[test]
fn asterisk_in_a_join_tokens_node_name_pattern_matches_any_text() {
    let has = |nodes: &str, id: &str| JoinTerms { nodes: nodes.into(), uses_left: None }.has(id);
    for (nodes, id) in [
        ("*", "x"),
        ("rack-a-*", "rack-a-7"),
        ("*-gpu", "a-gpu"),
        ("a*b*c", "a-b-b-c"),
        ("n1", "n1"),
    ] {
        assert!(has(nodes, id), "{nodes} {id}");
    }
    for (nodes, id) in
        [("rack-a-*", "rack-b-7"), ("a*b*c", "a-c"), ("n1", "n11"), ("", "n1"), ("a*a", "a")]
    {
        assert!(!has(nodes, id), "{nodes} {id}");
    }
}
