use navarch_fuzz::Target;

use super::{
    Problem::{Failure, LinksDown, RebootRequired, Warning, Xid},
    *,
};

const CONSULT: &str = "Please consult the documentation for details of this XID.";
const DIAGNOSE: &str = "Run a field diagnostic on the GPU.";

/// Returns sample messages of DCGM 3.3 to 4.6, each with its expected classification when DCGM's
/// result is "Failure".
fn samples() -> Vec<(String, Problem)> {
    let with_xid = [
        (format!("Detected XID 94 for GPU 2 {CONSULT}"), 94),
        (format!("Detected XID 119 for GPU 2 {CONSULT}  (triggered by XID 119: GSP RPC Timeout)"), 119),
        ("GPU had a contained error. Restart the application.  (triggered by XID 94: GPU had a contained error.)".into(), 94),
        ("GPU had an uncontained error (XID 95) Drain the GPU and reset it or reboot the node.".into(), 95),
        ("GPU 2 has fallen off the bus Please re-seat the GPU, check for thermal and power issues.".into(), 79),
        ("GPU 2 had uncorrectable memory errors and row remapping failed.  (triggered by XID 64: GPU 2 had uncorrectable memory errors and row remapping failed.)".into(), 64),
        ("There were thermal violations totaling 0.0 seconds for GPU 2 Verify the cooling.".into(), 62),
    ];
    let failures = [
        "Detected 2 volatile double-bit ECC error(s) in GPU 2.",
        "63 or more retired pages have been detected in GPU 2. ",
        "An excess of 15 retired pages due to DBEs have been detected and more than one page has been retired in GPU 2.",
        "GPU 2 had uncorrectable memory errors and row remapping failed.",
        "Found 1 faulty memory elements on GPU 2",
        "GPU 2 requires a reset to recover from a fault. Recovery action: 1 (GPU_RESET).",
        "GPU 2 operating at reduced capacity due to a fault. Recovery action: 4 (DRAIN_AND_RESET).",
        "Detected 7 nvlink_replay_error_count_total NvLink errors on GPU 2's NVLink (should be 0)",
        "120.5 nvlink_flit_crc_error_count_total NvLink errors found occuring per second on GPU 2, exceeding the limit of 100 per second.",
        "Detected symbol BER 1.50e-09 exceeds minimum threshold on GPU 2's NVLink.",
        "Detected 16 Fabric Health: Route Unhealthy for GPU 2",
        "GPU 2: Fabric State is Failed (4).",
    ];
    let warnings = [
        "A pending retired page has been detected in GPU 2.",
        "Detected 3 nvlink_data_crc_error_count_total NvLink errors on GPU 2's NVLink which exceeds threshold of 1",
        "Detected clocks event due to thermal violation in GPU 2.",
        "GPU 2: Fabric State is NvmlTooOld (6).",
        "Detected XID 2837465120 for GPU 32767",
    ];
    let advised = |text: &str| format!("{text} {DIAGNOSE}");
    let reboot = "GPU 2 fault may have left the OS in an inconsistent state. Recovery action: 2 (NODE_REBOOT).";
    let mut samples = Vec::from(with_xid.map(|(text, code)| (text, Xid(code))));
    samples.extend(failures.map(|text| (advised(text), Failure)));
    samples.extend(warnings.map(|text| (advised(text), Warning)));
    samples.push((reboot.to_owned(), RebootRequired));
    samples.push((advised("GPU 2's NvLink link 11 is currently down"), LinksDown([11].into())));
    samples
}

fn problems(result: &str, text: &str) -> BTreeSet<Problem> {
    let incidents = Incident::parse(2, "Memory system", result, text);
    incidents.into_iter().map(|incident| incident.problem).collect()
}

#[test]
fn dcgm_health_messages_are_mapped_to_the_gpu_problems_they_describe() {
    for (text, problem) in samples() {
        assert_eq!(problems("failure", &text), [problem].into(), "{text}");
    }
    assert_eq!(problems("warning", "Detected XID 61 for GPU 2"), [Xid(61)].into());
    assert_eq!(problems("warning", "GPU 2 had errors and row remapping failed."), [Xid(64)].into());
    assert_eq!(problems("failure", "IMEX daemon status is -3 (not READY)"), [].into());
}

#[test]
fn concatenated_dcgm_health_messages_each_yield_their_own_gpu_problem() {
    for (first, one) in samples() {
        for (second, other) in samples() {
            // Where `dcgmi` wraps a line, a space replaces the period or comma between two
            // messages.
            let bare = first.trim_end_matches('.');
            let texts = [
                format!("{first}, {second}"),
                format!("{first} {second}"),
                format!("{bare} , {second}"),
            ];
            for text in texts {
                let expected = [one.clone(), other.clone()].into();
                assert_eq!(problems("failure", &text), expected, "{text}");
            }
        }
    }
}

#[test]
fn unrecognized_dcgm_failure_is_classified_as_a_warning() {
    for text in ["", "Something new happened to GPU 2."] {
        assert_eq!(problems("failure", text), [Warning].into(), "{text}");
    }
    let text = format!("Detected XID 94 for GPU 2 {CONSULT}, Something new happened.");
    assert_eq!(problems("failure", &text), [Xid(94), Warning].into());
}

#[test]
fn dcgm_event_is_marked_as_failure_for_hardware_faults_but_not_for_xids_or_warnings() {
    for (text, problem) in samples() {
        let event = Incident::parse(2, "Memory system", "failure", &text)[0].event();
        let expected = match problem {
            Failure | RebootRequired => Some("failure"),
            LinksDown(_) | Warning => Some("warning"),
            Xid(_) => None,
        };
        assert_eq!(event.metrics.get(HEALTH).map(String::as_str), expected, "{text}");
    }
}

#[test]
fn fuzz_dcgm_messages_are_parsed_without_panic() {
    const DICTIONARY: [&str; 8] =
        ["XID ", "link ", " is currently down", ", ", ":", "99999999999", "\u{e4}", "GPU "];
    let mut target = Target::text("dcgm-message", &DICTIONARY);
    for (text, _) in samples() {
        target = target.seed(text);
    }
    target.check(|bytes| {
        for incident in Incident::parse(0, "Driver", "failure", &String::from_utf8_lossy(bytes)) {
            assert!(incident.event().metrics.contains_key(RESULT));
        }
    });
}
