//! Tests of how kernel log lines are grouped into faults.

use super::{burst::Novelty, fault::Faults, line::Line};

const UNKNOWN: &str = "pid='<unknown>', name=<unknown>, Graphics Exception";

fn xid(head: &str, bus: u32, code: u32, detail: &str) -> String {
    format!("{head}NVRM: Xid (PCI:0000:{bus:02x}:00): {code}, {detail}")
}

fn at(micros: u64) -> String {
    format!("[{:5}.{:06}] ", micros / 1_000_000, micros % 1_000_000)
}

/// Processes each line at its read time in milliseconds. The result has one character per line: `N`
/// for a new fault, the index of the fault's first line for an update, and `-` for a duplicate.
fn read(lines: impl IntoIterator<Item = (u64, String)>) -> String {
    let mut faults = Faults::default();
    let novelty = |(index, (read_ms, text)): (usize, (u64, String))| match faults
        .read(&Line::read(&text), &index.to_string(), read_ms)
        .unwrap()
        .1
    {
        Novelty::New => "N".to_owned(),
        Novelty::Update(first) => first,
        Novelty::Duplicate => "-".to_owned(),
    };
    lines.into_iter().enumerate().map(novelty).collect()
}

fn read_together(lines: impl IntoIterator<Item = String>) -> String {
    read(lines.into_iter().map(|line| (0, line)))
}

#[test]
fn kernel_log_lines_are_grouped_into_faults_by_timestamp_in_every_log_format() {
    // The second line is part of the same fault as the first line, and the third line is a later
    // crash.
    let formats = [
        ("4,1,{},-;", ["5999900", "6000100", "7000100"]),
        ("[ {}] ", ["5.999900", "6.000100", "7.000100"]),
        ("Jan  5 08:00:01 node kernel: [ {}] ", ["5.9", "6.1", "9.0"]),
        ("[Mon Jan  5 {} 2026] ", ["08:00:59", "08:01:00", "08:01:02"]),
        ("Jan  {} node kernel: ", ["5 08:00:01", "5 08:00:01", "6 08:00:01"]),
        ("2026-01-05T08:00:{}+01:00 node kernel: ", ["01.999900", "02.000100", "03.500000"]),
        ("kern  :warn  : 2026-01-05T08:00:{}+00:00 ", ["01,999900", "02,000100", "03,500000"]),
        ("<4>1 2026-01-05T08:00:{}Z node kernel - - - ", ["01.999", "02.001", "04.000"]),
    ];
    for (format, times) in formats {
        let lines = times.map(|time| xid(&format.replace("{}", time), 3, 13, UNKNOWN));
        assert_eq!(read_together(lines.clone()), "N-N", "{format}");
        assert_eq!(
            read([0, 5_000, 5_001].into_iter().zip(lines)),
            "N-N",
            "read in parts: {format}"
        );
    }
}

#[test]
fn kernel_log_lines_without_a_timestamp_are_grouped_into_faults_by_when_they_were_read() {
    for head in ["", "kernel: ", "[  +0.000120] "] {
        let lines = [0, 200, 400, 2_000].map(|read_ms| (read_ms, xid(head, 3, 13, UNKNOWN)));
        assert_eq!(read(lines), "N--N", "{head}");
    }
}

#[test]
fn xid_lines_that_differ_in_gpu_code_or_process_are_separate_faults() {
    let lines = [
        (3, 13, UNKNOWN),
        (4, 13, UNKNOWN),
        (3, 43, "pid=7, name=a"),
        (3, 13, "pid=7, name=a"),
        (4, 13, UNKNOWN),
        (3, 13, "pid=8, name=b"),
        (3, 13, "pid=7, name=a"),
        (3, 45, "pid=7, name=a"),
        (3, 45, "pid=8, name=b"),
    ];
    let lines = lines.map(|(bus, code, detail)| xid(&at(5_000_000), bus, code, detail));
    assert_eq!(read_together(lines), "NNN--N-N-");
}

#[test]
fn xid_storm_counts_as_one_fault_per_gpu() {
    let line = |number: u32| {
        xid(&at(u64::from(number) * 5_000), number % 8, 95, &format!("pid={number}, Uncontained"))
    };
    assert_eq!(read_together((0..20_000).map(line)).replace('-', ""), "NNNNNNNN");
}

#[test]
fn continuously_repeating_xid_error_is_reported_again_once_per_minute() {
    let lines = (0..300).map(|step| (step * 500, xid(&at(step * 500_000), 3, 95, UNKNOWN)));
    assert_eq!(read(lines).replace('-', ""), "N00");
}

#[test]
fn later_kernel_log_line_with_different_severity_updates_the_fault() {
    let wants = |action: &str| format!("GPU recovery action changed from 0x0 (None) to {action}");
    let lines = [
        (154, wants("0x1 (GPU Reset Required)")),
        (154, wants("0x1 (GPU Reset Required)")),
        (154, wants("0x2 (Node Reboot Required)")),
        (149, "NETIR Nonfatal XC0 i0 Link 01".to_owned()),
        (149, "NETIR Fatal XC0 i0 Link 02".to_owned()),
        (149, "NETIR Fatal XC0 i0 Link 03".to_owned()),
    ];
    assert_eq!(read_together(lines.map(|(code, text)| xid(&at(1), 3, code, &text))), "N-0N3-");
    let sxid = |word| format!("nvidia-nvswitch1: SXid (PCI:0000:06:00.0): 20034, {word}, Link 4");
    assert_eq!(read_together(["Non-fatal", "Non-fatal", "Fatal", "Fatal"].map(sxid)), "N-0-");
}

#[test]
fn gpu_fell_off_the_bus_message_and_xid_79_count_as_one_fault_in_either_order() {
    let lost = format!("{}NVRM: GPU 0000:03:00.0: GPU has fallen off the bus.", at(1));
    let numbered = xid(&at(2), 3, 79, "pid=7, GPU has fallen off the bus.");
    assert_eq!(read_together([lost.clone(), numbered.clone()]), "N-");
    assert_eq!(read_together([numbered, lost]), "N-");
}
