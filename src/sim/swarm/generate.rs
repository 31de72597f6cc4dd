//! Generates random scenarios. Each seed enables only some kinds of events, because rare
//! combinations are more likely when fewer kinds compete (Groce et al., "Swarm Testing", ISSTA
//! 2012).

use navarch_host::SharedRng;
use navarch_store::OPERATING_LEVEL;

use super::{
    scenario::{
        Action, CloudError, Command, Defect, Event, Exit, Fault, Maintenance, NoticeKind,
        PlannedWork, Remedy, RolloutOrder, Scenario,
    },
    setup::{Autoscaling, External, Mode, Owner, PoolSetup, Preflight, Setup, Site, Workloads},
};

const MINUTE: u32 = 60;
const HOUR: u32 = 60 * MINUTE;
/// The delay before a scenario's first event, which lets the pools reach their target size.
const WARM_UP: u32 = 10 * MINUTE;
/// One in this many random scenarios simulates several days, with the default timeouts.
const LONG_RUN_EVERY: u64 = 100;
/// Of the scenarios with a scheduler, one in this many has pools that scale by the job queue.
const QUEUE_EVERY: u64 = 7;
/// One in this many random scenarios has a cloud with zones and slow boots.
const SITE_EVERY: u64 = 4;
/// One in this many random scenarios groups its machines into racks.
const RACKS_EVERY: u64 = 3;

/// One in this many random scenarios begins a feature level lower, and rises close to an event.
const RISE_EVERY: u64 = 10;
/// One in this many random scenarios has multi-node jobs and too little capacity for some of them.
const GANGS_EVERY: u64 = 11;
/// Of the scenarios with a scheduler and without those, one in this many has model servers.
const MODELS_EVERY: u64 = 3;
/// How long the scenarios with multi-node jobs last, so that repeated attempts add up.
const GANGS_DURATION: u32 = 16 * HOUR;
/// The share of random scenarios with unusual jobs and with commands that change deadlines.
const JOB_EVENTS_PERCENT: usize = 70;
/// The shares of random scenarios with external pools, and with a pause of the whole fleet.
const EXTERNAL_PERCENT: usize = 40;
const FLEET_PAUSE_PERCENT: usize = 25;
/// The share of random scenarios in which people work on machines and marks behind Navarch's back.
const WORKSHOP_PERCENT: usize = 40;

/// The share of random scenarios with reported faults, power cycles or tests before a return.
const REPAIR_SHOP_PERCENT: usize = 35;

const FAULTS: &[fn(&Dice) -> Fault] = &[
    xid,
    xid,
    notice,
    notice,
    |dice| Fault::FailingCheck {
        lasts: dice.pick(&[Some(20), Some(5 * MINUTE), None, None]),
        fixed_by: dice.pick(&[Remedy::Reboot, Remedy::RepairHost]),
    },
    |dice| Fault::DeadAgent { lasts: dice.pick(&[Some(3 * MINUTE), Some(30 * MINUTE), None]) },
    |dice| Fault::Partition { lasts: dice.pick(&[2 * MINUTE, 10 * MINUTE, 40 * MINUTE]) },
    |dice| Fault::DeadMachine { fixed_by: dice.pick(&[Remedy::Reboot, Remedy::Replace]) },
    |_| Fault::Vanish,
    |dice| Fault::FullDisk { lasts: dice.pick(&[5 * MINUTE, 30 * MINUTE, 90 * MINUTE]) },
    |dice| Fault::Orphan { has_agent: dice.chance(70) },
    |dice| Fault::BadLaunches {
        defect: dice.pick(&[
            Defect::SlowBoot,
            Defect::NoAgent,
            Defect::FailsPreflight,
            Defect::InterruptsPreflight,
        ]),
        count: dice.between(1, 2),
    },
    |dice| Fault::LaunchRefusals {
        error: dice.pick(&[
            CloudError::Capacity,
            CloudError::Unauthorized,
            CloudError::RateLimited,
            CloudError::ServerError,
        ]),
        lasts: dice.between(2, 40) * MINUTE,
    },
    |dice| Fault::RestartErrors {
        error: dice.pick(&[CloudError::RateLimited, CloudError::ServerError]),
        count: dice.pick(&[1, 1, 2, 8]),
    },
    |dice| Fault::SchedulerOutage { lasts: dice.between(1, 20) * MINUTE },
    |_| Fault::LeaderChange,
];

const COMMANDS: &[fn(&Dice) -> Command] = &[
    |dice| Command::Cordon { lasts: dice.period(), work: maintenance(dice) },
    |dice| Command::SchedulerCordon { lasts: dice.period(), work: maintenance(dice) },
    |dice| Command::Drain {
        lasts: dice.period(),
        deadline: dice.pick(&[None, Some(5 * MINUTE), Some(HOUR)]),
    },
    |_| Command::Uncordon,
    |dice| Command::Repair { action: dice.pick(&Remedy::ALL) },
    |dice| Command::Pause { lasts: dice.period() },
    |dice| Command::OpenBreaker { lasts: dice.period() },
    |dice| Command::Scale { by: dice.pick(&[-3, -2, -1, 1, 2, 3]) },
    |dice| Command::Observe { lasts: dice.period() },
    |dice| match dice.chance(50) {
        true => Command::SetSpares { spares: dice.between(0, 2) },
        false => Command::ToggleAutoReplace,
    },
    |dice| Command::Restore { age: dice.between(1, 20) * MINUTE },
];

impl Scenario {
    /// Generates the scenario of `seed` for feature level `level`.
    pub fn generate(seed: u64, level: u32) -> Self {
        let dice = Dice(SharedRng::seeded(seed));
        let is_long = seed % LONG_RUN_EVERY == LONG_RUN_EVERY - 1;
        let (mut duration, calm) =
            if is_long { (96 * HOUR, 80 * HOUR) } else { (4 * HOUR, 2 * HOUR) };
        let mut setup = setup(&dice, is_long);
        let mut events = events(&dice, duration - calm);
        if dice.chance(40) {
            let commands = (0..dice.between(1, 4)).map(|_| operation_command(&dice, &events));
            events.extend(commands.collect::<Vec<_>>());
        }
        events.extend(dice.chance(15).then(|| leader_change(&dice, &events)));
        events.extend(dice.chance(10).then(|| wrong_termination(&dice, duration - calm)));
        if dice.chance(10) {
            events.extend(scale_down_with_interference(&dice, duration - calm));
        }
        if dice.chance(40) {
            events.extend(rollout(&dice, &events));
        }
        if setup.workloads == Workloads::Scheduler && seed % QUEUE_EVERY == QUEUE_EVERY - 2 {
            for pool in &mut setup.pools {
                (pool.autoscaling, pool.min_nodes) =
                    (Some(Autoscaling::Demand), dice.between(0, 2).min(pool.nodes));
            }
            events.extend(queue_events(&dice, &setup, duration - calm));
        }
        if seed % SITE_EVERY == 1 {
            setup.site = Some(site(&dice, &setup));
        }
        if seed % RACKS_EVERY == 2 {
            setup.rack_size = std::num::NonZeroUsize::new(dice.pick(&[4, 4, 5, 8]));
            events.extend(dice.chance(70).then(|| dark_rack(&dice, duration - calm)));
        }
        if dice.chance(JOB_EVENTS_PERCENT) {
            let more = (0..dice.between(1, 6)).map(|_| job_event(&dice, &events));
            events.extend(more.collect::<Vec<_>>());
        }
        if seed % GANGS_EVERY == 3 {
            add_gangs(&dice, &mut setup, &mut events);
            duration = duration.max(GANGS_DURATION);
        } else {
            add_owners_and_pauses(&dice, &mut setup, &mut events);
        }
        add_setbacks(&dice, &mut setup, &mut events);
        add_holds(&dice, &mut events);
        events.sort_by_key(|event| event.at);
        add_strategies(&dice, &mut setup);
        let rises = level > OPERATING_LEVEL && seed % RISE_EVERY == 6;
        let rises_at =
            rises.then(|| events[dice.0.below(events.len())].at + dice.between(0, 6 * MINUTE));
        let level = if rises { OPERATING_LEVEL } else { level };
        if level > OPERATING_LEVEL && dice.chance(WORKSHOP_PERCENT) {
            add_workshop(&dice, &mut events);
        }
        add_exits(&dice, &setup, &mut events);
        add_models(seed, level, &mut setup);
        if level > OPERATING_LEVEL && dice.chance(REPAIR_SHOP_PERCENT) {
            add_repair_shop(&dice, &mut setup, &mut events);
        }
        Self { seed, level, rises_at, duration, setup, events }
    }
}

/// Returns a change of the leader while Navarch is still handling one of the events.
fn leader_change(dice: &Dice, events: &[Event]) -> Event {
    let at = events[dice.0.below(events.len())].at + dice.between(0, 5 * MINUTE);
    Event { at, target: 0, action: Action::Fault(Fault::LeaderChange) }
}

/// Lets some of the fleets that have a scheduler and no gangs serve models.
fn add_models(seed: u64, level: u32, setup: &mut Setup) {
    let has_gangs = seed % GANGS_EVERY == 3;
    if setup.workloads == Workloads::Scheduler && !has_gangs && seed.is_multiple_of(MODELS_EVERY) {
        (setup.serves_models, setup.shared_nodes) = (true, true);
        setup.consolidates = level > OPERATING_LEVEL;
    }
}

/// Lets jobs fail, succeed or be canceled shortly before or after the faults of their machines.
fn add_exits(dice: &Dice, setup: &Setup, events: &mut Vec<Event>) {
    let mut exits = Vec::new();
    for Event { at, target, action } in
        events.iter().filter(|_| setup.workloads == Workloads::Scheduler)
    {
        if let Action::Fault(
            Fault::Xid { .. }
            | Fault::FailingCheck { .. }
            | Fault::Partition { .. }
            | Fault::Vanish,
        ) = action
            && dice.chance(50)
        {
            let exit = dice.pick(&[
                Exit::Error,
                Exit::Error,
                Exit::Error,
                Exit::Success,
                Exit::Cancellation,
            ]);
            let at = (at + dice.pick(&[0, 25, 30, 33, 40, 55, 5 * MINUTE])).saturating_sub(30);
            exits.push(Event {
                at,
                target: *target,
                action: Action::Fault(Fault::JobExits { exit }),
            });
        }
    }
    events.extend(exits);
    events.sort_by_key(|event| event.at);
}

/// Follows an XID with power cycles, exchanges and lost marks, or precedes it with a site's drain.
fn add_workshop(dice: &Dice, events: &mut Vec<Event>) {
    let (mut at, target) = (dice.between(WARM_UP + 5 * MINUTE, HOUR), dice.0.below(40));
    let mut add = |at, fault| events.push(Event { at, target, action: Action::Fault(fault) });
    if dice.chance(25) {
        add(at - 2 * MINUTE, Fault::SiteDrain { lasts: dice.pick(&[10 * MINUTE, 40 * MINUTE]) });
    }
    add(at, xid(dice));
    for _ in 0..dice.between(1, 3) {
        at += dice.pick(&[20, 2 * MINUTE, 6 * MINUTE, 15 * MINUTE]);
        add(
            at,
            match dice.0.below(4) {
                0 => Fault::ExchangeGpu,
                1 => Fault::LostMark,
                _ => Fault::PowerCycle,
            },
        );
    }
    events.sort_by_key(|event| event.at);
}

/// Adds tests and power cycles to the pools, and faults that need them close to other events.
fn add_repair_shop(dice: &Dice, setup: &mut Setup, events: &mut Vec<Event>) {
    (setup.power_cycles, setup.tests_returns) = (dice.chance(60), dice.chance(70));
    // An agent that cannot see processes runs no active checks.
    setup.blind_agents_percent *= u64::from(!setup.tests_returns);
    for pool in setup.pools.iter_mut().filter(|_| setup.power_cycles) {
        pool.repairs.push(Remedy::Restart);
    }
    for _ in 0..dice.between(1, 3) {
        let Event { at, target, .. } = events[dice.0.below(events.len())];
        let at = at.max(WARM_UP + 6 * MINUTE) - dice.pick(&[0, 20, 2 * MINUTE, 6 * MINUTE]);
        let fixed_by =
            dice.pick(&[Remedy::ResetGpu, Remedy::Reboot, Remedy::Restart, Remedy::RepairHost]);
        let (names_gpu, names_repair) = (dice.chance(60), dice.chance(30));
        let action = match dice.0.below(6) {
            0 => Action::Fault(Fault::Xid { code: 79, fixed_by: Remedy::Restart }),
            1 if setup.power_cycles => Action::Command(Command::Repair { action: Remedy::Restart }),
            _ => Action::Command(Command::Report { fixed_by, names_gpu, names_repair }),
        };
        events.push(Event { at, target, action });
    }
    events.sort_by_key(|event| event.at);
}

/// Gives some of the pools that scale by their load one of the other strategies that do.
fn add_strategies(dice: &Dice, setup: &mut Setup) {
    use Autoscaling::{Composite, Predictive, Queue, Reactive};
    for pool in setup.pools.iter_mut().filter(|one| one.autoscaling == Some(Reactive)) {
        pool.autoscaling = Some(dice.pick(&[Reactive, Reactive, Predictive, Queue, Composite]));
    }
}

/// Turns some uncordons into plain ones, and sometimes removes cordoned nodes with `pool scale`.
fn add_holds(dice: &Dice, events: &mut Vec<Event>) {
    for event in events.iter_mut().filter(|one| one.action == Action::Command(Command::Uncordon)) {
        if dice.chance(40) {
            event.action = Action::Command(Command::PlainUncordon);
        }
    }
    if !dice.chance(25) {
        return;
    }
    let (at, target, count) =
        (dice.between(WARM_UP, HOUR), dice.0.below(40), dice.pick(&[1, 1, 2]));
    let mut add = |after, action| events.push(Event { at: at + after, target, action });
    for _ in 0..count {
        let hold = match dice.chance(50) {
            true => Command::Cordon { lasts: HOUR, work: None },
            false => Command::Drain { lasts: HOUR, deadline: None },
        };
        add(0, Action::Command(hold));
    }
    add(2 * MINUTE, Action::Command(Command::Scale { by: -count }));
    if dice.chance(30) {
        add(2 * MINUTE + dice.between(1, 30), Action::Fault(Fault::LeaderChange));
    }
}

/// Makes the pools scale by a queue of multi-node jobs, in zones that may hold only part of one.
fn add_gangs(dice: &Dice, setup: &mut Setup, events: &mut Vec<Event>) {
    setup.workloads = Workloads::Scheduler;
    let mut add =
        |at, target, fault| events.push(Event { at, target, action: Action::Fault(fault) });
    for (index, pool) in setup.pools.iter_mut().enumerate() {
        (pool.autoscaling, pool.reserved) = (Some(Autoscaling::Demand), false);
        pool.min_nodes = dice.pick(&[0, 0, 1]);
        add(dice.between(0, 2 * HOUR), index, Fault::Jobs { count: dice.between(0, 3) });
        for _ in 0..dice.between(1, 3) {
            let at = dice.between(WARM_UP, 2 * HOUR);
            let gang = Fault::Gang {
                nodes: dice.between(2, pool.nodes.clamp(2, 6)),
                lasts: dice.pick(&[HOUR, GANGS_DURATION, GANGS_DURATION]),
                returns_every: dice.chance(25).then(|| dice.between(8, 30) * MINUTE),
            };
            add(at, index, gang);
            add(at + dice.between(10, HOUR), index, Fault::LeaderChange);
        }
    }
    setup.site = Some(Site {
        boot_minutes: dice.pick(&[2, 5, 5, 16]),
        zones: vec![dice.pick(&[1, 2, 3]), dice.pick(&[0, 2, 12])],
        falls_back: false,
        single_zone: dice.chance(70),
    });
}

/// Sometimes makes pools external, and sometimes pauses the fleet close to one of `events`.
fn add_owners_and_pauses(dice: &Dice, setup: &mut Setup, events: &mut Vec<Event>) {
    let mut add = |action| {
        let Event { at, target, .. } = events[dice.0.below(events.len())];
        let at = at.max(WARM_UP) - 10 + dice.pick(&[0, 20, MINUTE, 6 * MINUTE, 25 * MINUTE]);
        events.push(Event { at, target, action });
    };
    if dice.chance(EXTERNAL_PERCENT) && !setup.pools[0].has_queue() {
        let (has_scheduler, pools) = (setup.workloads == Workloads::Scheduler, dice.pick(&[1, 2]));
        let mode = || dice.pick(&[Mode::Observe, Mode::Cordon, Mode::Repair, Mode::Repair]);
        for pool in setup.pools.iter_mut().take(pools) {
            let owner = dice.pick(&[Owner::Manual, Owner::Karpenter, Owner::Label]);
            let replace = if has_scheduler { owner } else { Owner::Manual };
            let selects = has_scheduler && dice.chance(50);
            pool.external = Some(External { mode: mode(), replace, selects });
            (pool.autoscaling, pool.reserved, pool.has_cost_budget) = (None, false, false);
            pool.repairs.retain(|repair| *repair != Remedy::RepairHost);
        }
        for _ in 0..dice.between(2, 6) {
            let (by, announces) = (dice.pick(&[-20, -3, -1, -1, 1, 20]), dice.chance(50));
            add(match dice.0.below(3) {
                0 => Action::Fault(Fault::OwnerScales { by, announces }),
                1 => Action::Command(Command::SetMode { mode: mode() }),
                _ => Action::Fault(xid(dice)),
            });
        }
    }
    if dice.chance(FLEET_PAUSE_PERCENT) {
        add(Action::Command(Command::PauseFleet {
            lasts: dice.period(),
            expires: dice.chance(50),
        }));
    }
}

/// Sometimes delays or refuses Navarch's actions close to one of `events`, with a job that starts
/// meanwhile. Sometimes, jobs also share their nodes.
fn add_setbacks(dice: &Dice, setup: &mut Setup, events: &mut Vec<Event>) {
    setup.strict_resets = dice.chance(50);
    setup.ignores_gpu_processes = dice.chance(10);
    for _ in 0..dice.pick(&[0, 0, 1, 3]) {
        let Event { at, target, .. } = events[dice.0.below(events.len())];
        let (at, lasts) = (at.max(WARM_UP), dice.pick(&[2 * MINUTE, 10 * MINUTE, 30 * MINUTE]));
        let fault = match dice.0.below(5) {
            0 => Fault::StoppedMachine,
            1 | 2 => Fault::SlowAgent { lasts: lasts.min(10 * MINUTE) },
            _ => Fault::TerminationRefusals { lasts },
        };
        events.push(Event { at, target, action: Action::Fault(fault) });
        let job =
            Fault::StrayJob { lasts: dice.pick(&[Some(10 * MINUTE), None]), listed_after: None };
        let at = at + dice.between(10, lasts);
        events.extend(dice.chance(50).then_some(Event { at, target, action: Action::Fault(job) }));
    }
    setup.shared_nodes = setup.workloads == Workloads::Scheduler && dice.chance(50);
    setup.resets_one_gpu = setup.shared_nodes && dice.chance(50);
    setup.mute_webhook = setup.workloads == Workloads::Webhook && dice.chance(40);
}

fn setup(dice: &Dice, is_long: bool) -> Setup {
    let workloads = [Workloads::Absent, Workloads::Webhook, Workloads::Scheduler];
    let workloads = dice.pick(&[&workloads[..], &[Workloads::Scheduler]].concat());
    let pools = dice.between(1, 2);
    let largest = if is_long || dice.chance(70) { 10 } else { 32 };
    let sizes = (5_u32.div_ceil(pools), largest / pools);
    Setup {
        workloads,
        observe: false,
        two_providers: pools > 1 && dice.chance(50),
        default_timeouts: is_long || dice.chance(10),
        cloud_restarts: dice.chance(70),
        agent_repairs: dice.chance(80),
        blind_agents_percent: dice.pick(&[0, 0, 50, 100]),
        strict_resets: false,
        ignores_gpu_processes: false,
        mute_webhook: false,
        shared_nodes: false,
        resets_one_gpu: false,
        job_gap: dice.pick(&[60, 600, 3_600]),
        pools: (0..pools).map(|_| pool(dice, dice.between(sizes.0, sizes.1))).collect(),
        scripted_jobs: false,
        serves_models: false,
        consolidates: false,
        power_cycles: false,
        tests_returns: false,
        site: None,
        rack_size: None,
    }
}

/// Generates a cloud whose first zones have little or no capacity. Machines with eight GPUs boot in
/// about 5 minutes at AWS, 16 at Google and 25 at Lambda (source: dstack's timeouts and issue
/// 2342).
fn site(dice: &Dice, setup: &Setup) -> Site {
    let needed: u32 = setup.pools.iter().map(|pool| pool.nodes + pool.spares).sum();
    let zones = [dice.pick(&[0, 0, 2]), needed / 2, dice.pick(&[needed.div_ceil(2), 3 * needed])];
    Site {
        boot_minutes: dice.pick(&[5, 16, 25]),
        zones: zones.map(|machines| machines as usize).into(),
        falls_back: dice.chance(50),
        single_zone: false,
    }
}

fn pool(dice: &Dice, nodes: u32) -> PoolSetup {
    let spares = if dice.chance(30) { dice.between(1, 2) } else { 0 };
    let reserved = dice.chance(15);
    let mut repairs =
        dice.pick(&[&Remedy::ALL[..2], &Remedy::ALL[..2], &Remedy::ALL[1..2], &[]]).to_vec();
    repairs.extend((reserved || dice.chance(10)).then_some(Remedy::RepairHost));
    let preflight = if dice.chance(10) { Preflight::Misspelled } else { Preflight::BurnIn };
    PoolSetup {
        min_nodes: dice.pick(&[1, nodes.div_ceil(2), nodes]),
        nodes,
        max_nodes: nodes + spares + dice.pick(&[0, 1, 2, 2]),
        spares,
        auto_replace: dice.chance(85),
        repairs,
        preflight: dice.chance(35).then_some(preflight),
        reserved,
        autoscaling: dice
            .chance(25)
            .then_some(dice.pick(&[Autoscaling::Reactive, Autoscaling::Scheduled])),
        at_once_percent: dice.pick(&[10, 20, 50, 100]),
        per_hour_percent: dice.pick(&[10, 50, 100, 100]),
        external: None,
        has_cost_budget: dice.chance(10),
        drain_deadline: dice.chance(25).then_some(dice.pick(&[10 * MINUTE, 90 * MINUTE])),
    }
}

/// Generates random events up to the time `end`. An event often follows the previous one closely
/// and has the same target, because most bugs need two things to happen to one machine.
fn events(dice: &Dice, end: u32) -> Vec<Event> {
    let share = dice.pick(&[15, 30, 60]);
    let mut faults: Vec<_> = FAULTS.iter().filter(|_| dice.chance(share)).collect();
    faults.push(&FAULTS[dice.0.below(FAULTS.len())]);
    let commands: Vec<_> = COMMANDS.iter().filter(|_| dice.chance(share)).collect();
    let (mut events, mut at, mut target) = (Vec::new(), WARM_UP, 0);
    for _ in 0..dice.between(3, 20) {
        match dice.chance(50) {
            true => at += dice.pick(&[0, 10, 40, 2 * MINUTE, 6 * MINUTE]),
            false => (at, target) = (dice.between(WARM_UP, end), dice.0.below(40)),
        }
        let kind = dice.0.below(faults.len() + commands.len());
        let action = match faults.get(kind) {
            Some(fault) => Action::Fault(fault(dice)),
            None => Action::Command(commands[kind - faults.len()](dice)),
        };
        let is_burst = matches!(action, Action::Fault(_)) && dice.chance(10);
        for offset in 0..if is_burst { dice.between(2, 8) } else { 1 } {
            let (at, target) = (at + offset * 4, target + offset as usize);
            events.push(Event { at, target, action: action.clone() });
        }
    }
    events
}

/// Generates jobs, unschedulable jobs, and machines that fail to join the scheduler.
fn queue_events(dice: &Dice, setup: &Setup, end: u32) -> Vec<Event> {
    let event = |at, target, fault| Event { at, target, action: Action::Fault(fault) };
    let first = setup.pools.iter().enumerate();
    let mut events: Vec<_> =
        first.map(|(index, pool)| event(0, index, Fault::Jobs { count: 2 * pool.nodes })).collect();
    for _ in 0..dice.between(2, 6) {
        let (at, target, count) =
            (dice.between(WARM_UP, end), dice.0.below(40), dice.between(1, 4));
        let jobs = match dice.chance(50) {
            true => Fault::Jobs { count },
            false => Fault::UnplaceableJobs {
                count,
                lasts: dice.pick(&[HOUR, 3 * HOUR]),
                is_evident: dice.chance(30),
            },
        };
        let defect = dice.pick(&[Defect::NeverJoins, Defect::IsRejected]);
        let bad = Fault::BadLaunches { defect, count: dice.between(1, 3) };
        events.extend(dice.chance(50).then(|| event(at, target, bad)));
        events.push(event(at, target, jobs));
    }
    events
}

/// Generates an operator command that cancels or retries a node operation shortly after one of
/// `events`, which may have started such an operation.
fn operation_command(dice: &Dice, events: &[Event]) -> Event {
    let Event { at, target, .. } = events[dice.0.below(events.len())];
    let command = match dice.chance(60) {
        true => Command::CancelOperation { lasts: dice.period() },
        false => Command::RetryOperation,
    };
    Event { at: at + dice.between(10, 8 * MINUTE), target, action: Action::Command(command) }
}

/// Generates an unusual job, a silent witness or a change of a deadline close to one of `events`,
/// which may have started a drain.
fn job_event(dice: &Dice, events: &[Event]) -> Event {
    let Event { at, target, .. } = events[dice.0.below(events.len())];
    let deadline = dice.pick(&[None, Some(5 * MINUTE), Some(90 * MINUTE)]);
    let before = at.saturating_sub(20).max(WARM_UP);
    let after = at.max(WARM_UP) + dice.pick(&[5, 20, MINUTE, 6 * MINUTE, 25 * MINUTE]);
    let stray = Fault::StrayJob {
        lasts: dice.pick(&[Some(10 * MINUTE), Some(80 * MINUTE), None]),
        listed_after: dice.pick(&[Some(0), Some(2 * MINUTE), None]),
    };
    let (at, action) = match dice.0.below(10) {
        0..=2 => (before, Action::Fault(Fault::EndlessJob)),
        3 | 4 => (after, Action::Fault(stray)),
        5 => (before, Action::Fault(Fault::CpuJob)),
        6 => (after, Action::Fault(Fault::WebhookOutage { lasts: dice.between(1, 20) * MINUTE })),
        7 => (after, Action::Command(Command::RepeatDrain { deadline })),
        8 => (after, Action::Command(Command::Terminate { deadline: deadline.unwrap_or(HOUR) })),
        _ => (after, Action::Command(Command::SetDrainDeadline { deadline })),
    };
    Event { at, target, action }
}

/// Generates a scale-down and a maintenance notice or pause during its drain. Independent random
/// events rarely overlap in this way.
fn scale_down_with_interference(dice: &Dice, end: u32) -> [Event; 2] {
    let (at, target) = (dice.between(WARM_UP, end), dice.0.below(40));
    let notice =
        Fault::Notice { notice: NoticeKind::Maintenance, lead: HOUR, withdrawn_after: None };
    let action = match dice.chance(70) {
        true => Action::Fault(notice),
        false => Action::Command(Command::Pause { lasts: dice.period() }),
    };
    let scale = Action::Command(Command::Scale { by: dice.pick(&[-1, -2, -3]) });
    [Event { at, target, action: scale }, Event { at: at + dice.pick(&[5, 40]), target, action }]
}

/// Generates a rollout that starts shortly before one of `events`, and sometimes an operator
/// command that acts on the rollout.
fn rollout(dice: &Dice, events: &[Event]) -> Vec<Event> {
    use PlannedWork::{FlawedUpgrade, Reboot, Replace, ResetGpu, Upgrade};
    let Event { at, target, .. } = events[dice.0.below(events.len())];
    let at = at.saturating_sub(dice.pick(&[10, 3 * MINUTE, 10 * MINUTE, 30 * MINUTE])).max(WARM_UP);
    let action = dice.pick(&[Replace, Replace, Replace, Reboot, ResetGpu, Upgrade, FlawedUpgrade]);
    let order = RolloutOrder {
        action,
        max_unavailable: dice.pick(&[1, 1, 2, 2, 4]),
        max_surge: dice.pick(&[None, None, Some(0), Some(1)]).filter(|_| action == Replace),
        deadline: dice.pick(&[None, None, Some(5 * MINUTE)]),
    };
    let later = match dice.chance(60) {
        true => Command::PauseRollout { lasts: dice.period() },
        false => Command::CancelRollout,
    };
    let later = dice.chance(35).then(|| (at + dice.between(10, 20 * MINUTE), later));
    let event = |(at, command)| Event { at, target, action: Action::Command(command) };
    [(at, Command::Rollout(order))].into_iter().chain(later).map(event).collect()
}

fn wrong_termination(dice: &Dice, end: u32) -> Event {
    let (at, target) = (dice.between(WARM_UP, end), dice.0.below(40));
    Event { at, target, action: Action::Fault(Fault::WrongTermination) }
}

fn dark_rack(dice: &Dice, end: u32) -> Event {
    let fault = Fault::DarkRack { lasts: dice.pick(&[10 * MINUTE, 40 * MINUTE, 80 * MINUTE]) };
    Event { at: dice.between(WARM_UP, end), target: dice.0.below(40), action: Action::Fault(fault) }
}

fn xid(dice: &Dice) -> Fault {
    let (code, least) = dice.pick(&[
        (48, Remedy::ResetGpu),
        (119, Remedy::ResetGpu),
        (79, Remedy::Reboot),
        (54, Remedy::Replace),
    ]);
    let fixed_by = if dice.chance(70) { least } else { dice.pick(&Remedy::ALL).max(least) };
    Fault::Xid { code, fixed_by: fixed_by.min(Remedy::RepairHost) }
}

fn notice(dice: &Dice) -> Fault {
    let notice = dice.pick(&[NoticeKind::Reclaim, NoticeKind::Maintenance, NoticeKind::Reboot]);
    let lead = match notice {
        NoticeKind::Reclaim => 2 * MINUTE,
        _ => dice.pick(&[20 * MINUTE, HOUR, 100 * MINUTE, 12 * HOUR, 14 * 24 * HOUR]),
    };
    let is_withdrawn = notice != NoticeKind::Reclaim && dice.chance(30);
    let withdrawn_after = is_withdrawn.then_some(dice.pick(&[30, 3 * MINUTE, 15 * MINUTE]));
    Fault::Notice { notice, lead, withdrawn_after }
}

fn maintenance(dice: &Dice) -> Option<Maintenance> {
    dice.pick(&[None, Some(Maintenance::DriverUpgrade), Some(Maintenance::FirmwareUpdate)])
}

struct Dice(SharedRng);

impl Dice {
    fn chance(&self, percent: usize) -> bool {
        self.0.below(100) < percent
    }

    fn between(&self, least: u32, most: u32) -> u32 {
        let offset = self.0.below((most - least) as usize + 1);
        least + u32::try_from(offset).unwrap_or(0)
    }

    fn pick<T: Copy>(&self, choices: &[T]) -> T {
        choices[self.0.below(choices.len())]
    }

    /// Returns how long an operator's command stays in effect.
    fn period(&self) -> u32 {
        self.pick(&[5 * MINUTE, 20 * MINUTE, 45 * MINUTE, 80 * MINUTE])
    }
}
