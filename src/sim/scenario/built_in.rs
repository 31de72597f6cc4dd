/// A scenario that is built into the binary.
#[derive(Clone, Copy, Debug)]
pub struct BuiltInScenario {
    /// The scenario's file name, without `.yaml`.
    pub name: &'static str,
    /// The scenario's YAML source.
    pub text: &'static str,
}

macro_rules! scenarios {
    ($($name:literal),* $(,)?) => {
        [$(BuiltInScenario {
            name: $name,
            text: include_str!(concat!("../../../deploy/scenarios/", $name, ".yaml")),
        }),*]
    };
}

/// Returns the built-in scenarios from `deploy/scenarios`, simplest first.
pub fn shipped() -> &'static [BuiltInScenario] {
    const SCENARIOS: [BuiltInScenario; 23] = scenarios![
        "basic-fleet",
        "live-smoke",
        "gpu-beyond-repair",
        "gpu-failure",
        "buggy-jobs",
        "gpu-reset",
        "warm-spares",
        "cordon-and-drain",
        "queue-burst",
        "shared-work",
        "capacity-drought",
        "fault-of-a-rack",
        "full-reservation",
        "image-too-slow",
        "refusing-provider",
        "scaled-by-mistake",
        "bad-health-check",
        "paused-replacement",
        "places-of-a-rack",
        "window-ends",
        "scheduled-day",
        "thousand-nodes",
        "a-month",
    ];
    &SCENARIOS
}
