//! Keeps the log filters of earlier releases working. Their log targets were modules of one crate,
//! such as `navarch::api`.

/// Log targets of earlier releases that cannot be translated by replacing `navarch::` with
/// `navarch_`, most specific first.
const MOVED: &[(&str, &[&str])] = &[
    ("api::connect", &["connect"]),
    ("api::listener", &["connect::listener"]),
    ("api", &["api", "connect"]),
    ("backup", &["store::backup"]),
    ("join_key", &["provider::join_key"]),
    ("leader", &["store::leader"]),
    ("liveness", &["store::liveness"]),
    ("metrics_source", &["scaling::metrics_source"]),
];

/// Replaces the old `navarch::` targets in a log filter with their current names.
pub(crate) fn translate(filter: &str) -> String {
    filter.split(',').flat_map(translate_directive).collect::<Vec<_>>().join(",")
}

fn translate_directive(directive: &str) -> Vec<String> {
    let Some(path) = directive.trim_start().strip_prefix("navarch::") else {
        return vec![directive.to_owned()];
    };
    let moved = MOVED.iter().find_map(|(old, new)| Some((path.strip_prefix(old)?, new)));
    match moved {
        Some((rest, new)) => new.iter().map(|new| format!("navarch_{new}{rest}")).collect(),
        None => vec![format!("navarch_{path}")],
    }
}

#[cfg(test)]
mod tests {
    use super::translate;

    #[test]
    fn log_filter_translates_old_module_paths_and_keeps_other_targets() {
        for (old, new) in [
            ("info,navarch=debug,openraft=off", "info,navarch=debug,openraft=off"),
            ("navarch_api=trace", "navarch_api=trace"),
            ("warn,navarch::controllers::cleanup=debug", "warn,navarch_controllers::cleanup=debug"),
            ("navarch::api=debug", "navarch_api=debug,navarch_connect=debug"),
            ("navarch::api::listener=off", "navarch_connect::listener=off"),
            ("navarch::leader::session", "navarch_store::leader::session"),
        ] {
            assert_eq!(translate(old), new);
        }
    }
}
