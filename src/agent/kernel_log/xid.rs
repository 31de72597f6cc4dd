use crate::gpu::PciAddress;

/// An XID error message from the NVIDIA driver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Xid {
    pub(crate) address: PciAddress,
    pub(crate) code: u32,
    /// The message text after the XID code.
    pub(crate) detail: String,
}

/// Start of an XID message. It can appear anywhere in the line, because `dmesg` and syslog add
/// timestamps.
const START: &str = "NVRM: Xid (";

impl Xid {
    /// Parses `NVRM: Xid (PCI:0000:65:00): 79, pid=1234, name=python3, GPU has fallen off the bus.`
    /// Depending on the driver version, the address may lack `PCI:` or be followed by a MIG
    /// instance, and the process or the whole text after the code may be missing.
    pub(crate) fn read(text: &str) -> Option<Self> {
        let rest = &text[text.find(START)? + START.len()..];
        let (location, rest) = rest.split_once("):")?;
        let address = location.split_whitespace().next()?.parse().ok()?;
        let rest = rest.trim_start();
        let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
        let code = rest[..digits].parse().ok()?;
        let detail = rest[digits..].trim_start_matches([',', ' ']).trim_end();
        Some(Self { address, code, detail: detail.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use navarch_fuzz::Target;

    use super::*;
    use crate::kernel_log::{fault::Faults, line::Line};

    /// XID lines recorded from several driver versions.
    const RECORDED: &str = include_str!("recorded.txt");

    #[test]
    fn xid_lines_of_all_recorded_driver_versions_are_parsed() {
        let mut lines = 0;
        for line in RECORDED.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let (expected, text) = line.split_once(" | ").unwrap();
            let found = Xid::read(text);
            let (address, code) = expected.split_once(' ').unwrap();
            match code.parse::<u32>() {
                Ok(code) => {
                    let xid = found.unwrap_or_else(|| panic!("failed to parse: {text}"));
                    assert_eq!((xid.address, xid.code), (address.parse().unwrap(), code), "{text}");
                    assert!(!xid.detail.starts_with([',', ' ']), "{text}");
                }
                Err(_) => assert_eq!(found, None, "{text}"),
            }
            lines += 1;
        }
        assert!(lines > 15, "{lines}");
        let fallen = "NVRM: Xid (PCI:0000:65:00): 79, pid=1, name=x, GPU has fallen off the bus.";
        let detail = Xid::read(fallen).unwrap().detail;
        assert_eq!(detail, "pid=1, name=x, GPU has fallen off the bus.");
    }

    #[test]
    fn fuzz_kernel_log_lines_are_parsed_without_panic() {
        const DICTIONARY: [&str; 10] = [
            "NVRM: Xid (",
            "PCI:",
            "0000:65:00",
            ".0",
            "): ",
            "79",
            ",",
            "4,1,2,-;",
            "\u{e4}",
            ":",
        ];
        let mut target = Target::text("kernel-log", &DICTIONARY);
        for line in RECORDED.lines().filter_map(|line| line.split_once(" | ")) {
            target =
                target.seed(line.1).seed(format!("4,1339,5140900,-;{}\n SUBSYSTEM=pci", line.1));
        }
        target.check(|bytes| {
            let line = Line::read(&String::from_utf8_lossy(bytes));
            Faults::default().read(&line, "id", 0);
            if let Some(xid) = Xid::read(&line.text) {
                assert!(line.text.contains(&xid.code.to_string()), "{line:?} {xid:?}");
            }
        });
    }
}
