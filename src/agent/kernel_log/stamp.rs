use super::line::Line;

/// The timestamp of a log line. It is only meaningful relative to the timestamps of other lines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Stamp {
    /// The text before the time of day, which contains the date in any locale. `None` means that
    /// the time counts from boot.
    date: Option<String>,
    micros: u64,
    has_fraction: bool,
}

impl Stamp {
    /// Parses a line's timestamp: the `/dev/kmsg` header, `[ 812.5]` from `dmesg`, or `08:00:01`
    /// with an optional fraction from `dmesg -T`, syslog or `journalctl`. The kernel's timestamp is
    /// preferred, because syslog records the arrival time.
    pub(super) fn of(line: &Line) -> Option<Self> {
        if let Some(micros) = line.at_us {
            return Some(Self { date: None, micros, has_fraction: true });
        }
        let end = line.text.find("NVRM: ").or_else(|| line.text.find("nvidia-nvswitch"))?;
        let head = &line.text[..end];
        head.split('[').skip(1).find_map(Self::since_boot).or_else(|| {
            head.char_indices().find_map(|(at, _)| Self::time_of_day(&head[..at], &head[at..]))
        })
    }

    /// Returns whether the two lines may have been logged less than `gap_ms` apart. Whole-second
    /// timestamps can overstate the gap by up to a second.
    pub(super) fn is_within(&self, other: &Self, gap_ms: u64) -> bool {
        let (apart, gap) = (self.micros.abs_diff(other.micros), gap_ms * 1_000);
        self.date == other.date && (apart < gap || (apart == gap && !self.has_fraction))
    }

    fn since_boot(text: &str) -> Option<Self> {
        let (seconds, rest) = text.trim_start().split_once('.')?;
        let micros = digits(seconds)?.checked_mul(1_000_000)?.checked_add(fraction(rest)?)?;
        Some(Self { date: None, micros, has_fraction: true })
    }

    fn time_of_day(date: &str, text: &str) -> Option<Self> {
        let mut fields = text.get(..8)?.split(':').map(|field| digits(field.get(..2)?));
        let seconds = (fields.next()?? * 60 + fields.next()??) * 60 + fields.next()??;
        let fraction = text[8..].strip_prefix(['.', ',']).and_then(fraction);
        let micros = seconds * 1_000_000 + fraction.unwrap_or(0);
        Some(Self { date: Some(date.to_owned()), micros, has_fraction: fraction.is_some() })
    }
}

/// Parses an unsigned number. Unlike `parse`, this rejects the sign in `[  +0.000120]`, which is
/// the time since the previous line.
fn digits(text: &str) -> Option<u64> {
    text.parse().ok().filter(|_| !text.starts_with('+'))
}

/// Converts the digits after a decimal point to microseconds.
fn fraction(text: &str) -> Option<u64> {
    let count = text.bytes().take(6).take_while(u8::is_ascii_digit).count();
    Some(digits(&text[..count])? * 10_u64.pow(6 - u32::try_from(count).ok()?))
}
