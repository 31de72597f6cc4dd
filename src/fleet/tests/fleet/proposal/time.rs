//! Tests of the replicated clock's time type.

use navarch_fleet::LogTime;

#[test]
fn replicated_clock_time_is_clamped_to_protobuf_timestamp_range() {
    let last = LogTime::from_ms(u64::MAX).to_timestamp();
    assert_eq!((last.seconds, last.nanos), (253_402_300_799, 999_000_000));
    assert_eq!(LogTime::from_ms(u64::MAX).plus_ms(u64::MAX), LogTime::from_ms(253_402_300_799_999));
    assert_eq!(LogTime::from_ms(5).minus_ms(6), LogTime::from_ms(0));
    assert_eq!(LogTime::optional(0), None);
}

#[test]
fn first_day_of_month_matches_the_calendar() {
    // The day numbers come from `date -d DATE +%s` / 86400.
    for (day, first) in [
        (0, 0),
        (30, 0),
        (31, 31),
        (58, 31),
        (59, 59),
        (11_016, 10_988),
        (11_017, 11_017),
        (20_811, 20_788),
        (20_819, 20_819),
    ] {
        assert_eq!(LogTime::of_day(day).first_day_of_month(), first, "{day}");
    }
}
