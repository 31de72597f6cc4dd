/// One record of the kernel log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Line {
    /// The kernel's sequence number, or `None` for a plain text line.
    pub(super) sequence: Option<u64>,
    /// Microseconds since boot, or `None` for a plain text line.
    pub(super) at_us: Option<u64>,
    /// Whether the kernel wrote the line, as opposed to a user-space process.
    pub(super) from_kernel: bool,
    pub(super) text: String,
}

impl Line {
    /// Parses a `/dev/kmsg` record, `priority,sequence,microseconds,flags;text`
    /// (`Documentation/ABI/testing/dev-kmsg`). A record without this header is treated as a plain
    /// `dmesg` line. Continuation lines hold device properties and are ignored.
    pub(super) fn read(record: &str) -> Self {
        let first = record.lines().next().unwrap_or_default();
        Self::with_head(first).unwrap_or_else(|| Self {
            sequence: None,
            at_us: None,
            from_kernel: !is_from_user_space(first),
            // Rsyslog writes a line break within a record as `#012`.
            text: first.replace("#012NVRM", " NVRM"),
        })
    }

    fn with_head(line: &str) -> Option<Self> {
        let (head, text) = line.split_once(';')?;
        let mut fields = head.split(',');
        let priority: u64 = fields.next()?.parse().ok()?;
        let sequence = fields.next()?.parse().ok()?;
        let at_us = fields.next()?.parse().ok()?;
        // The bits above the 3-bit log level are the facility, and facility 0 is the kernel.
        let from_kernel = priority >> 3 == 0;
        let text = unescape(text);
        Some(Self { sequence: Some(sequence), at_us: Some(at_us), from_kernel, text })
    }
}

/// Decodes the `\xNN` that `/dev/kmsg` writes for each backslash and each byte that is not printable
/// ASCII (`msg_add_ext_text` in `kernel/printk/printk.c`). Control characters become spaces, so a
/// message of several lines is one line.
fn unescape(text: &str) -> String {
    let mut pieces = text.split("\\x");
    let mut bytes = pieces.next().unwrap_or_default().as_bytes().to_vec();
    for piece in pieces {
        match piece.get(..2).and_then(|digits| u8::from_str_radix(digits, 16).ok()) {
            Some(byte) => bytes.extend([byte].into_iter().chain(piece.bytes().skip(2))),
            None => bytes.extend("\\x".bytes().chain(piece.bytes())),
        }
    }
    String::from_utf8_lossy(&bytes).replace(char::is_control, " ")
}

/// Returns whether a syslog line is tagged with a user-space program's name. Such lines are
/// ignored, because a monitoring tool may quote the driver. Supported formats are
/// `Jul  9 10:02:11 host name[12]: text`, the same with an RFC 3339 time, and RFC 5424's
/// `<4>1 time host name ...`.
fn is_from_user_space(line: &str) -> bool {
    let words: Vec<&str> = line.split_whitespace().take(5).collect();
    let word = |index: usize| words.get(index).copied().unwrap_or_default();
    // A device's PCI address looks like a time, but is followed by a colon.
    let is_time = |text: &str| {
        text.starts_with(|sign: char| sign.is_ascii_digit())
            && text.matches(':').count() >= 2
            && !text.ends_with(':')
    };
    let tag = if line.starts_with('<') {
        Some(word(3))
    } else if is_time(word(0)) {
        word(2).strip_suffix(':')
    } else if is_time(word(2)) {
        // Some syslog daemons omit the host name.
        word(3).strip_suffix(':').or_else(|| word(4).strip_suffix(':'))
    } else {
        None
    };
    let is_kernel =
        |tag: &str| ["kernel", "NVRM"].contains(&tag) || tag.starts_with("nvidia-nvswitch");
    tag.is_some_and(|tag| !is_kernel(tag))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A monitoring tool that quotes the driver must not cause healthy machines to be replaced.
    #[test]
    fn syslog_tag_distinguishes_kernel_lines_from_user_space_lines() {
        let xid = "NVRM: Xid (PCI:0000:18:00): 79, GPU has fallen off the bus.";
        for (head, from_kernel) in [
            ("", true),
            ("[  812.5] ", true),
            ("[Mon Jan  5 08:00:01 2026] ", true),
            ("Jan  5 08:00:01 node-7 kernel: [  812.5] ", true),
            ("Jan  5 08:00:01 kernel: ", true),
            ("2026-01-05T08:00:01.123456+01:00 node-7 kernel: ", true),
            ("<4>1 2026-01-05T08:00:01Z node-7 kernel - - - ", true),
            ("kern  :warn  : 2026-01-05T08:00:01,123456+01:00 ", true),
            ("Jan  5 08:00:01 node-7 gpu-monitor[812]: seen: ", false),
            ("Jan  5 08:00:01 node-7 logger: ", false),
            ("2026-01-05T08:00:01.123456+01:00 node-7 gpu-monitor[812]: ", false),
            ("<4>1 2026-01-05T08:00:01Z node-7 gpu-monitor 812 - - ", false),
        ] {
            assert_eq!(Line::read(&format!("{head}{xid}")).from_kernel, from_kernel, "{head}");
        }
    }

    #[test]
    fn kmsg_parser_extracts_sequence_number_timestamp_and_whether_the_kernel_wrote_the_line() {
        let table = [
            ("4,1339,5140900,-;NVRM: x; y\n SUBSYSTEM=pci\n", Some(1339), true, "NVRM: x; y"),
            ("30,7,12,-,caller=T1;systemd[1]: hello", Some(7), false, "systemd[1]: hello"),
            ("[  812.5] NVRM: x", None, true, "[  812.5] NVRM: x"),
            (r"4,8,9,-;a\x0ab\x5cx0a\xc3\xa4\x1b\xz", Some(8), true, r"a b\x0aä \xz"),
            (
                "[81200.5] nvidia 0000:18:00.0: AER: x",
                None,
                true,
                "[81200.5] nvidia 0000:18:00.0: AER: x",
            ),
            ("a,b,c;NVRM", None, true, "a,b,c;NVRM"),
            ("", None, true, ""),
        ];
        for (record, sequence, from_kernel, text) in table {
            let line = Line::read(record);
            assert_eq!(
                (line.sequence, line.from_kernel, &*line.text),
                (sequence, from_kernel, text)
            );
        }
        assert_eq!(Line::read("4,1,5140900,-;x").at_us, Some(5_140_900));
    }
}
