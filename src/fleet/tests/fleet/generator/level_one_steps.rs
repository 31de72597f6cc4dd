//! Generates the proposals and fields that feature level 1 adds, for the property tests.

use navarch_proto::fleet::{
    ActivateSpare, Budget, CreateToken, ForgetNodeSecret, HoldScaleDown, PoolSpec,
    RecordAdministration, RecordAlert, RecordBackup, RecordSchedulerNodes, RenewNodeSecret,
    ReserveSpare, RevokeToken, RotateToken, SchedulerNodeRecord, Workload, proposal::Kind,
};
use prost::bytes::Bytes;

use crate::harness::Fleet;

/// Builds one of ten kinds of proposal, selected by a number from 0 to 9, for a node and pool.
pub(crate) fn kind(
    verb: u8,
    [one, two, three]: [u8; 3],
    node_id: String,
    pool: String,
    fleet: &Fleet,
) -> Kind {
    let reason = if three < 4 { String::new() } else { format!("reason {three}") };
    match verb {
        0 | 1 => token([one, two, three], pool, fleet),
        2 if three < 2 => Kind::ForgetNodeSecret(ForgetNodeSecret { node_id, reason }),
        2 => Kind::RenewNodeSecret(RenewNodeSecret {
            node_id,
            secret_hash: secret(two),
            next_secret_hash: secret(three),
        }),
        3 => Kind::RecordAlert(RecordAlert {
            key: format!("alert {}", one % 2),
            step: i32::from(three % 4),
            text: reason,
            subject: format!("pool/{pool}"),
            of_end: two > 2,
            ..RecordAlert::default()
        }),
        4 => Kind::RecordSchedulerNodes(RecordSchedulerNodes {
            joined: Vec::new(),
            nodes: vec![SchedulerNodeRecord {
                not_ready: None,
                taken_over_ms: 0,
                spares_jobs_outside: 0,
                node_id,
                cordoned_by_us: two > 2,
                activity: 0,
                cordoned_by_others: reason,
                is_automatic: one > 3 && fleet.state.level() >= 2,
                waits_for: "job 7".repeat(usize::from(two % 2)),
            }],
        }),
        5 => Kind::HoldScaleDown(HoldScaleDown { pool, reason }),
        6 => Kind::ReserveSpare(ReserveSpare { node_id }),
        7 | 8 => Kind::ActivateSpare(ActivateSpare { node_id, pool }),
        _ if two < 3 => Kind::RecordAdministration(RecordAdministration {
            action: i32::from(three),
            replica: format!("r{one}"),
            reason,
        }),
        _ => Kind::RecordBackup(RecordBackup {
            replica: format!("r{one}"),
            path: reason,
            taken_ms: fleet.now_ms - u64::from(one) * 100_000,
            slot_ms: fleet.now_ms,
            bytes: 4_096,
            log_index: fleet.index,
        }),
    }
}

/// Returns one of only two hashes, so that generated secrets often match.
fn secret(number: u8) -> Bytes {
    vec![number % 2; 32].into()
}

fn token([one, two, three]: [u8; 3], pool: String, fleet: &Fleet) -> Kind {
    let (name, secret_hash) = (format!("t{}", one % 3), secret(two));
    let expires_ms = u64::from(three % 2) * (fleet.now_ms + 3_600_000);
    match three {
        0..=4 => Kind::CreateToken(CreateToken {
            id: name.clone(),
            name,
            role: i32::from(two),
            secret_hash,
            expires_ms,
            pools: (one > 2).then_some(pool).into_iter().collect(),
            nodes: if three == 0 { "m*".to_owned() } else { String::new() },
            uses: u32::from(three == 0) * 2,
            sign_in: None,
        }),
        5..=7 => Kind::RotateToken(RotateToken {
            name,
            secret_hash,
            keep_old_ms: u64::from(two) * 1_000,
            expires_ms,
            keep_lifetime: two == 1,
            keep_end: two == 2,
        }),
        _ => Kind::RevokeToken(RevokeToken { name, reason: "it has leaked".to_owned() }),
    }
}

/// Sets the fields that level 1 adds to a proposal of level 0.
pub(crate) fn fill(kind: &mut Kind, [one, two, three]: [u8; 3], now_ms: u64) {
    let earlier_ms = now_ms - u64::from(three) * 100_000;
    match kind {
        Kind::RegisterNode(register) => {
            if let Some(request) = &mut register.request {
                request.secret_hash = secret(one).into();
            }
        }
        Kind::UncordonNode(uncordon) => uncordon.keep_cordon = three > 6,
        Kind::RecordPurchase(launch) => {
            launch.gpu_count = 1 + u32::from(one == 0);
            launch.created_ms = earlier_ms;
        }
        Kind::AdoptMachine(machine) => {
            machine.reason = "it is ours".to_owned();
            machine.created_ms = earlier_ms;
        }
        Kind::FailInstance(failure) => {
            // The failure kinds that feature level 1 adds have higher enum values than the older
            // kinds.
            failure.kind += i32::from(two);
            failure.ended_ms = earlier_ms;
        }
        Kind::RecordTermination(end) => end.ended_ms = earlier_ms,
        Kind::ScalePool(scale) => scale.reason = "a deadline".to_owned(),
        Kind::ApplyFleetSpec(apply) => {
            apply.changes = format!("change {three}");
            for pool in &mut apply.spec.get_or_insert_default().pools {
                fill_pool(pool, three);
            }
        }
        _ => {}
    }
}

fn fill_pool(pool: &mut PoolSpec, number: u8) {
    pool.max_repurchases_per_hour = u32::from(number);
    pool.repair = vec!["reset-gpu".to_owned(), "replace".to_owned()];
    if number.is_multiple_of(3) {
        pool.preflight = "quick".to_owned();
    }
    if number.is_multiple_of(2) {
        pool.budget =
            Some(Budget { dollars_a_month: 5_000.0, at_percent: vec![80, 100], hold: number > 4 });
        pool.workload = Some(Workload {
            partition: "gpu".to_owned(),
            node_labels: [("pool".to_owned(), pool.name.clone())].into(),
            drain_deadline_ms: u64::from(number) * 60_000,
            join_timeout_ms: 0,
            ..Workload::default()
        });
    }
    if pool.name == "a" {
        pool.spares = 1;
    } else {
        pool.spares_from = "a".to_owned();
    }
}
