//! A pool's `active_checks`.

use navarch_proto::api::{ActiveCheck, SweepTrigger};

use crate::{
    key::{
        block::keys,
        field::Field,
        types::{HOUR_MS, MINUTE_MS, duration, require, text_or_empty, whole},
    },
    syntax::{duration::format_millis, names::check_name, section::Section, yaml::Yaml},
};

const TRIGGERS: [(&str, SweepTrigger); 4] = [
    ("launch", SweepTrigger::Launch),
    ("repair", SweepTrigger::Repair),
    ("suspicion", SweepTrigger::Suspicion),
    ("weekly", SweepTrigger::Weekly),
];
const MAX_CHECKS: usize = 8;
/// The default of PyTorch's `MASTER_PORT`.
const DEFAULT_PORT: u32 = 29_500;
const GIGABYTE: f64 = 1e9;

keys! {
    /// A measurement on idle nodes.
    pub(crate) static ACTIVE_CHECK: ActiveCheck = "active-check".check(check) {
        /// The agent's `--diagnostic` to run. Default: the check's name.
        diagnostic: text_or_empty() => diagnostic;
        /// The nodes in one run: 1 or 2.
        nodes: whole(1..=2).default(2) => nodes;
        /// The timeout of one run.
        timeout: duration().default(5 * MINUTE_MS).valid(check_timeout) => timeout_ms;
        /// When it runs automatically. Default: only on request.
        when: triggers() => when;
        /// The lowest bus bandwidth, in GB/s. Default: only the pool's median counts.
        min_busbw: Field::new("number", read_rate, |rate| (*rate as f64 / GIGABYTE).to_string())
            => min_bytes_per_second;
        /// The port at which two nodes meet.
        port: whole(1..=65_535).default(DEFAULT_PORT) => port;
    }
}

pub(crate) fn read(pool: &Section<'_>, key: &str, checks: &mut Vec<ActiveCheck>) {
    let Some(block) = pool.free_section(key) else { return };
    if block.entries().count() > MAX_CHECKS {
        pool.problem(key, format!("has too many checks; the limit is {MAX_CHECKS}"));
    }
    for entry in block.entries() {
        let Some(section) = ACTIVE_CHECK.open_entry(&block, entry) else { continue };
        let (name, diagnostic) = (entry.key.clone(), entry.key.clone());
        let check = ActiveCheck { name, diagnostic, ..ActiveCheck::default() };
        checks.push(ACTIVE_CHECK.read_over(&section, check));
    }
    checks.sort_by(|left, right| left.name.cmp(&right.name));
}

fn check(check: &Section<'_>, ActiveCheck { diagnostic, .. }: &mut ActiveCheck) {
    if navarch_fleet::RepairAction::of_diagnostic(diagnostic).is_some() {
        check.problem(
            "diagnostic",
            format!("`{diagnostic}` is a repair action; specify a diagnostic program instead"),
        );
    } else if let Err(message) = check_name(diagnostic) {
        check.problem("diagnostic", message);
    }
}

fn check_timeout(ms: &u64) -> Result<(), String> {
    let message = format!("a timeout of {} is too long; the limit is 6h", format_millis(*ms));
    require(*ms <= 6 * HOUR_MS, message)
}

fn triggers() -> Field<Vec<i32>> {
    fn words(when: &[i32]) -> Vec<&'static str> {
        let set = TRIGGERS.iter().filter(|(_, trigger)| when.contains(&i32::from(*trigger)));
        set.map(|(word, _)| *word).collect()
    }
    let kind = format!("list of {}", TRIGGERS.map(|(word, _)| word).join(","));
    Field::new(&kind, read_triggers, |when| words(when).join(", "))
        .exported(|when| Yaml::List(words(when).into_iter().map(Yaml::plain).collect()))
}

fn read_triggers(check: &Section<'_>, key: &str) -> Option<Vec<i32>> {
    let mut when = Vec::new();
    for word in check.texts(key)? {
        match TRIGGERS.iter().find(|(name, _)| *name == word) {
            Some((_, trigger)) => when.push(i32::from(*trigger)),
            None => check.problem(
                key,
                format!(
                    "the check trigger `{word}` is not one of launch, repair, suspicion and weekly"
                ),
            ),
        }
    }
    when.sort_unstable();
    when.dedup();
    Some(when)
}

#[expect(clippy::cast_possible_truncation, reason = "the range fits")]
fn read_rate(check: &Section<'_>, key: &str) -> Option<u64> {
    Some((check.number(key, 0.0..=1e6)? * GIGABYTE).round() as u64)
}

#[cfg(test)]
mod tests {
    use navarch_proto::fleet::PoolSpec;

    use super::*;

    fn pool(keys: &str) -> Result<PoolSpec, String> {
        let pool = format!("{{provider: c, instance_type: h100-8x, max_nodes: 9, {keys}}}");
        let text = format!("providers: {{c: {{type: fake}}}}\npools: {{a: {pool}}}\n");
        let config = crate::parse(&text, "fleet.yaml").map_err(|error| error.to_string())?;
        Ok(config.fleet.pools[0].clone())
    }

    #[test]
    fn active_check_spare_node_and_topology_settings_are_parsed_with_defaults() {
        let keys = "active_checks: {b: {when: [weekly, launch], min_busbw: 0.5}, a: }, \
                    spares: {count: 2, per: nvlink-domain}, topology: {node_labels: true}";
        let read = pool(keys).unwrap();
        let [plain, tuned] = &read.active_checks[..] else { panic!("{read:?}") };
        assert_eq!(
            (&*plain.diagnostic, plain.nodes, plain.port, plain.when.len()),
            ("a", 2, 29_500, 0)
        );
        assert_eq!(tuned.when().collect::<Vec<_>>(), [SweepTrigger::Launch, SweepTrigger::Weekly]);
        assert_eq!(tuned.min_bytes_per_second, 500_000_000);
        assert_eq!((read.spares, read.spares_per_nvlink_domain), (2, true));
        assert_eq!(read.topology.unwrap().label_prefix, "navarch.dev/");
        // A file that sets a key to its default must stay compatible with older replicas, so it
        // must not require a higher feature level.
        let plain = pool("spares: {count: 1}, topology: {from_provider: true}").unwrap();
        assert_eq!(plain, pool("spares: 1").unwrap());
    }

    #[test]
    fn invalid_active_check_spare_node_and_topology_settings_get_descriptive_errors() {
        for (keys, expected) in [
            ("active_checks: {a: {when: [daily]}}", "`daily` is not one of launch"),
            ("active_checks: {reboot: {}}", "`reboot` is a repair"),
            ("active_checks: {a: {timeout: 7h}}", "the limit is 6h"),
            ("active_checks: {a: {nodes: 3}}", "nodes"),
            ("spares: {per: nvlink-domain}", "count"),
            ("spares: {count: 1, per: rack}", "nvlink-domain"),
            ("topology: {node_labels: true, label_prefix: Example}", "ends in `/`"),
        ] {
            let error = pool(keys).unwrap_err();
            assert!(error.contains(expected), "{keys}: {error}");
        }
    }
}
