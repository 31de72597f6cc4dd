//! Generates random proposal sequences for the property tests. Few distinct IDs are used, so that
//! proposals often affect the same records.

use navarch_proto::{
    api::RegisterNodeRequest,
    fleet::{
        AcceptDrain, AcknowledgeCommand, AdoptMachine, ApplyFleetSpec, BeginAdoption, ClearLost,
        CordonNode, DeclareLost, DrainNode, DropExpired, EndAdoption, Envelope, ExpireCommands,
        FailInstance, FinishDrain, ForgetNode, ForgiveGpu, HandOutCommands, HoldPool,
        HoldReplacement, KeepInstance, MarkDelivered, OpenSession, PauseFleet, PausePool,
        QueueCommand, RecordDigest, RecordObserved, RecordOrphan, RecordPoolMetrics,
        RecordPurchase, RecordTermination, RefuseDrain, RegisterNode, RemovePool, RemoveProvider,
        RequestInstance, RequestKey, RetryPool, ScalePool, SetPoolTarget, TerminateInstance,
        UncordonNode, proposal::Kind,
    },
};
use proptest::prelude::*;

use super::{breaker_steps, details, level_one_steps, level_two_steps, verdict_steps};
use crate::harness::{Fleet, START_MS, node_request};

/// A random log entry: a number that selects the kind of proposal, and others that select IDs,
/// states and revisions.
#[derive(Clone, Debug)]
pub(crate) struct Step {
    verb: u8,
    one: u8,
    two: u8,
    three: u8,
    /// Values 1 to 8 are request ids. Other values mean no request id.
    request: u8,
    /// Selects the leader session that the entry requires: 0 is an older session, 2 is the current
    /// one, and other values mean none.
    guard: u8,
    advance_ms: u64,
}

/// Returns an unused id.
fn new_id(letter: char, fleet: &Fleet) -> String {
    format!("{letter}{}", fleet.index)
}

pub(crate) fn step() -> impl Strategy<Value = Step> {
    let advance_ms = prop_oneof![
        6 => 0..50_u64,
        3 => 1000..400_000_u64,
        1 => 10_000_000..100_000_000_u64,
    ];
    (0..74_u8, 0..6_u8, 0..6_u8, 0..10_u8, 0..12_u8, 0..5_u8, advance_ms).prop_map(
        |(verb, one, two, three, request, guard, advance_ms)| Step {
            verb,
            one,
            two,
            three,
            request,
            guard,
            advance_ms,
        },
    )
}

impl Step {
    /// Builds this step's log entry against the fleet's current state.
    pub(crate) fn envelope(&self, fleet: &mut Fleet) -> Envelope {
        fleet.advance(self.advance_ms);
        let mut kind = self.kind(fleet);
        if self.one.is_multiple_of(2) {
            details::fill(&mut kind, &new_id('d', fleet));
        }
        if fleet.state.level() > 0 && self.two % 2 == 1 {
            level_one_steps::fill(&mut kind, self.numbers(), fleet.now_ms);
        }
        let open = fleet.state.session().id.0;
        let request = (1..9).contains(&self.request).then(|| RequestKey {
            principal: "token".to_owned(),
            method: "Method".to_owned(),
            request_id: self.request.to_string(),
            payload_hash: vec![self.verb; 32].into(),
        });
        Envelope {
            session: match self.guard {
                0 => open.saturating_sub(1),
                2 => open,
                _ => 0,
            },
            request,
            not_after_ms: if self.three == 9 { START_MS + 1_000_000 } else { 0 },
            ..fleet.envelope(kind)
        }
    }

    fn numbers(&self) -> [u8; 3] {
        [self.one, self.two, self.three]
    }

    fn node(&self) -> String {
        // The generator occasionally produces an invalid, empty id.
        match self.one {
            5 if self.two == 5 => String::new(),
            number => format!("m{}", number % 4),
        }
    }

    /// Picks an existing instance id, or occasionally an unknown one.
    fn instance(&self, fleet: &Fleet) -> String {
        let position = usize::from(self.one + self.two) % fleet.state.instance_count().max(1);
        let instance = fleet.state.instances().nth(position).filter(|_| self.three != 0);
        instance.map_or_else(|| "i0".to_owned(), |instance| instance.id.to_string())
    }

    /// Picks an existing command id, or occasionally an unknown one.
    fn command(&self, fleet: &Fleet) -> String {
        let commands = fleet.state.commands_of(&self.node());
        let position = usize::from(self.two) % commands.len().max(1);
        let command = commands.get(position).filter(|_| self.three != 0);
        command.map_or_else(|| "c0".to_owned(), |command| command.id.to_string())
    }

    fn pool(&self) -> String {
        ["a", "a", "b", "b", "a", "c"][usize::from(self.two)].to_owned()
    }

    fn kind(&self, fleet: &Fleet) -> Kind {
        match self.verb {
            0..=11 => self.node_kind(fleet),
            12..=15 => self.report_kind(fleet),
            16..=21 => self.command_kind(fleet),
            22..=33 => self.instance_kind(fleet),
            34..=47 => self.fleet_kind(fleet),
            48..=51 => breaker_steps::kind((self.verb, self.one, self.two, self.three), fleet),
            62.. if fleet.state.level() >= 2 => {
                level_two_steps::kind(self.numbers(), self.node(), fleet)
            }
            62.. => self.report_kind(fleet),
            // A leader never makes proposals that need feature level 1 while the group is at level
            // 0.
            _ if fleet.state.level() == 0 => self.digest(fleet),
            verb => {
                level_one_steps::kind(verb - 52, self.numbers(), self.node(), self.pool(), fleet)
            }
        }
    }

    fn registration(&self, fleet: &Fleet) -> RegisterNodeRequest {
        let instance = self.instance(fleet);
        let labels: &[(&str, &str)] = match self.three {
            0..=2 => &[("navarch.instance", &instance), ("pool", "b")],
            3..=5 => &[("pool", "a")],
            _ => &[],
        };
        let mut request = node_request(&self.node(), labels);
        request.gpus.truncate(1);
        if self.three == 8 {
            request.provider = "other".to_owned();
        }
        request
    }

    fn node_kind(&self, fleet: &Fleet) -> Kind {
        let node_id = self.node();
        let node = fleet.state.node(&node_id);
        let node_revision = node.map_or(0, |node| node.revision.0 + u64::from(self.three == 1));
        let reason = format!("reason {}", self.three);
        match self.verb {
            0..=4 => Kind::RegisterNode(RegisterNode {
                request: (self.three != 9).then(|| self.registration(fleet)),
                request_id: ["", "r1", "r2"][usize::from(self.three % 3)].to_owned(),
                drops_secret: self.three == 7,
            }),
            5 => Kind::CordonNode(CordonNode {
                node_id,
                reason,
                command_id: if self.three > 6 { new_id('c', fleet) } else { String::new() },
                ..CordonNode::default()
            }),
            6 => {
                let keep_verdict = self.three == 1;
                let uncordon = UncordonNode { node_id, reason, keep_verdict, ..Default::default() };
                Kind::UncordonNode(uncordon)
            }
            7 => {
                let deadline_ms = u64::from(self.three) * 1000;
                let for_verdict = self.three.is_multiple_of(2);
                Kind::DrainNode(DrainNode {
                    node_id,
                    reason,
                    deadline_ms,
                    for_verdict,
                    ..DrainNode::default()
                })
            }
            8 => Kind::FinishDrain(FinishDrain { node_id, reason, node_revision }),
            9 => Kind::AcceptDrain(AcceptDrain { node_id, node_revision }),
            10 => Kind::RefuseDrain(RefuseDrain { node_id, reason, node_revision }),
            _ => Kind::ForgetNode(ForgetNode { node_id }),
        }
    }

    fn report_kind(&self, fleet: &Fleet) -> Kind {
        let node_id = self.node();
        let node = fleet.state.node(&node_id);
        let node_revision = node.map_or(0, |node| node.revision.0 + u64::from(self.three == 1));
        let seen = node.and_then(|node| fleet.state.last_seen(node.number));
        let seen_ms = seen.map_or(0, |seen| seen.at.as_ms());
        let reason = format!("reason {}", self.three);
        match self.verb {
            12 => Kind::RecordVerdict(verdict_steps::random(fleet, node_id, self.numbers())),
            13 => Kind::DeclareLost(DeclareLost {
                node_id,
                last_seen_ms: seen_ms,
                node_revision,
                reason,
            }),
            14 => Kind::ClearLost(ClearLost { node_id, seen_ms: seen_ms + u64::from(self.three) }),
            _ => self.digest(fleet),
        }
    }

    fn digest(&self, fleet: &Fleet) -> Kind {
        let first = u32::from(self.one);
        Kind::RecordDigest(RecordDigest {
            at_ms: fleet.now_ms,
            numbers: vec![first, first + u32::from(self.two)],
            ages_ms: vec![u32::from(self.three) * 1000; 2],
            utilization: vec![50; usize::from(self.three % 3)].into(),
        })
    }

    fn command_kind(&self, fleet: &Fleet) -> Kind {
        let (node_id, command_id) = (self.node(), self.command(fleet));
        match self.verb {
            16 | 17 => Kind::QueueCommand(QueueCommand {
                command_id: if self.two == 0 { command_id } else { new_id('c', fleet) },
                node_id,
                r#type: if self.three > 5 { 3 } else { i32::from(self.three) },
                deadline_ms: if self.three == 4 { fleet.now_ms + 1000 } else { 0 },
                ..QueueCommand::default()
            }),
            18 => Kind::HandOutCommands(HandOutCommands { node_id }),
            19 => {
                let command_ids = vec![command_id, "c1".to_owned()];
                Kind::MarkDelivered(MarkDelivered { node_id, command_ids })
            }
            20 => Kind::AcknowledgeCommand(AcknowledgeCommand {
                node_id,
                command_id,
                result: i32::from(self.three % 4),
                ..AcknowledgeCommand::default()
            }),
            _ => Kind::ExpireCommands(ExpireCommands {}),
        }
    }

    fn instance_kind(&self, fleet: &Fleet) -> Kind {
        let instance_id = self.instance(fleet);
        let reason = format!("reason {}", self.three);
        let instance_revision = match fleet.state.instance(&instance_id) {
            Some(instance) if self.three > 5 => instance.revision.0 + u64::from(self.three == 7),
            _ => 0,
        };
        match self.verb {
            22..=25 => Kind::RequestInstance(RequestInstance {
                instance_id: if self.two == 0 { instance_id } else { new_id('i', fleet) },
                pool: self.pool(),
                provider: ["cloud", "spare"][usize::from(self.three % 2)].to_owned(),
                region: "eu".to_owned(),
                request_body: vec![1].into(),
                within_target: self.three == 2,
                replaces: if self.three == 1 { "i1-1".to_owned() } else { String::new() },
                ..RequestInstance::default()
            }),
            26..=28 => Kind::RecordPurchase(RecordPurchase {
                instance_id,
                provider_ref: format!("m{}", self.three % 5),
                ..RecordPurchase::default()
            }),
            29 | 30 => Kind::FailInstance(FailInstance {
                ended_ms: 0,
                instance_id,
                kind: i32::from(self.three),
                reason,
                instance_revision,
                lacked_capacity: false,
            }),
            31 => Kind::TerminateInstance(TerminateInstance {
                instance_id,
                reason,
                instance_revision,
                ..TerminateInstance::default()
            }),
            32 => Kind::RecordTermination(RecordTermination { instance_id, ended_ms: 0 }),
            _ if self.three < 3 => Kind::DropExpired(DropExpired {}),
            _ if self.three < 5 => {
                Kind::KeepInstance(KeepInstance { instance_id, reason, instance_revision })
            }
            _ => Kind::RecordOrphan(RecordOrphan {
                instance_id: new_id('o', fleet),
                pool: self.pool(),
                provider: "cloud".to_owned(),
                provider_ref: format!("m{}", self.one),
                reason,
                report_only: self.two == 0,
                ..RecordOrphan::default()
            }),
        }
    }

    fn fleet_kind(&self, fleet: &Fleet) -> Kind {
        let pool = self.pool();
        let target = u32::from(self.three);
        match self.verb {
            34 => Kind::OpenSession(OpenSession {
                replica: format!("r{}", self.one),
                boot_id: "boot".to_owned(),
                wall_clock_ms: fleet.now_ms,
            }),
            35 | 36 => Kind::ApplyFleetSpec(ApplyFleetSpec {
                spec: Some(details::spec(self.numbers())),
                only_if_unset: self.three == 0,
                force: self.three > 4,
                ..Default::default()
            }),
            37 => {
                let hold_until_ms = u64::from(self.one);
                Kind::ScalePool(ScalePool { pool, target, hold_until_ms, ..Default::default() })
            }
            38 => Kind::SetPoolTarget(SetPoolTarget {
                pool_revision: fleet.state.pool(&pool).map_or(0, |pool| pool.revision.0),
                pool,
                target,
                reason: format!("reason {}", self.one),
                start_cooldown: self.one > 3,
                cause: ["", "steady", "demand"][usize::from(self.one % 3)].to_owned(),
                inputs: None,
            }),
            39 if self.three > 7 => Kind::RetryPool(RetryPool { pool, ..RetryPool::default() }),
            39 => self.pause_kind(fleet),
            43 | 44 => Kind::RecordPoolMetrics(RecordPoolMetrics {
                pool,
                pending_jobs: (self.one > 2).then_some(target),
                queue_depth: (self.one < 4).then_some(u32::from(self.one) * 2),
                utilization: (self.three > 3).then_some(f64::from(self.three) * 15.0),
                ttl_ms: u64::from(self.one) * 1000,
            }),
            // Restores are generated rarely, so that most entries apply in normal operation.
            40 if self.three == 0 => Kind::BeginAdoption(BeginAdoption {
                machine_tag: format!("tag {}", self.one),
                snapshot_index: fleet.index,
                restored_ms: fleet.now_ms,
            }),
            40 => Kind::EndAdoption(EndAdoption {}),
            41 | 42 => Kind::AdoptMachine(AdoptMachine {
                instance_id: if self.one > 2 { new_id('i', fleet) } else { self.instance(fleet) },
                pool,
                provider: if self.one == 4 { "spare".to_owned() } else { "cloud".to_owned() },
                provider_ref: self.node(),
                ..AdoptMachine::default()
            }),
            _ => self.controller_kind(),
        }
    }

    fn pause_kind(&self, fleet: &Fleet) -> Kind {
        let until_ms = u64::from(self.three / 3) * (fleet.now_ms + 1_000);
        if self.two == 0 && fleet.state.level() >= 3 {
            let paused = self.one > 4;
            return Kind::PauseFleet(PauseFleet { paused, until_ms, ..PauseFleet::default() });
        }
        Kind::PausePool(PausePool {
            pool: self.pool(),
            paused: self.one > 2,
            reason: format!("reason {}", self.two),
            until_ms,
            pool_revision: 0,
        })
    }

    fn controller_kind(&self) -> Kind {
        match (self.verb, self.one) {
            (45, _) => {
                let event_index = u64::from(self.one) * u64::from(self.two);
                Kind::RecordObserved(RecordObserved { event_index })
            }
            (47, _) => {
                let pool = self.pool();
                let reason = if self.one > 2 { "held".to_owned() } else { String::new() };
                if self.three < 5 {
                    Kind::HoldPool(HoldPool { pool, reason, kind: String::new() })
                } else {
                    Kind::HoldReplacement(HoldReplacement { pool, reason })
                }
            }
            (_, 0) => Kind::ForgiveGpu(ForgiveGpu {
                uuid: "GPU-00000000-0000-0000-0000-000000000000".to_owned(),
                reason: format!("reason {}", self.three),
            }),
            (_, 3..) => Kind::RemovePool(RemovePool { pool: self.pool() }),
            _ => Kind::RemoveProvider(RemoveProvider { provider: "spare".to_owned() }),
        }
    }
}
