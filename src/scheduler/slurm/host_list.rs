//! Host lists and task lists in Slurm's syntax.

/// The maximum number of names in a host list. No cluster has more nodes, so a longer list is
/// malformed.
const LIMIT: usize = 100_000;
/// The maximum length of a name, as in DNS (RFC 1035).
const MAX_NAME_BYTES: usize = 255;

/// Expands a host list that Slurm reported.
pub(super) fn expand(list: &str) -> Result<Vec<String>, String> {
    expand_up_to(list, LIMIT)
}

/// Expands a Slurm host list such as `login,gpu[001-016,020],rack[1-2]n[1-4]` into names. Source:
/// `hostlist` in the `scontrol` manual page.
///
/// # Errors
///
/// Fails if the list is malformed, or has more than `limit` names.
pub fn expand_up_to(list: &str, limit: usize) -> Result<Vec<String>, String> {
    let mut names = Vec::new();
    for part in parts(list)? {
        let mut of_part = vec![String::new()];
        let (mut rest, mut longest) = (part, 0);
        while let Some((before, after)) = rest.split_once('[') {
            let (ranges, after) = after.split_once(']').ok_or("a bracket is not closed")?;
            let numbers = numbers(ranges, limit / of_part.len())?.ok_or_else(|| too_many(limit))?;
            longest += before.len() + numbers.iter().map(String::len).max().unwrap_or(0);
            check_length(longest)?;
            of_part = of_part
                .iter()
                .flat_map(|name| {
                    numbers.iter().map(move |number| format!("{name}{before}{number}"))
                })
                .collect();
            rest = after;
        }
        check_length(longest + rest.len())?;
        for name in &mut of_part {
            name.push_str(rest);
        }
        names.append(&mut of_part);
        if names.len() > limit {
            return Err(too_many(limit));
        }
    }
    Ok(names)
}

fn check_length(bytes: usize) -> Result<(), String> {
    match bytes {
        ..=MAX_NAME_BYTES => Ok(()),
        _ => Err(format!("a name is longer than {MAX_NAME_BYTES} bytes")),
    }
}

fn too_many(limit: usize) -> String {
    format!("the host list has more than {limit} names")
}

/// Splits a host list at the commas and white space outside brackets.
fn parts(list: &str) -> Result<Vec<&str>, String> {
    let (mut parts, mut begin, mut is_inside) = (Vec::new(), 0, false);
    for (at, byte) in list.bytes().enumerate() {
        match byte {
            b'[' if is_inside => return Err("brackets are nested".to_owned()),
            b'[' => is_inside = true,
            b']' if !is_inside => return Err("a bracket is not opened".to_owned()),
            b']' => is_inside = false,
            b',' | b' ' | b'\t' | b'\n' if !is_inside => {
                parts.push(&list[begin..at]);
                begin = at + 1;
            }
            _ => {}
        }
    }
    parts.push(&list[begin..]);
    parts.retain(|part| !part.is_empty());
    Ok(parts)
}

/// Expands ranges with their zero padding: `001-003,7` yields 001, 002, 003 and 7. Returns `None`
/// for more than `limit` numbers.
fn numbers(ranges: &str, limit: usize) -> Result<Option<Vec<String>>, String> {
    let mut numbers = Vec::new();
    for range in ranges.split(',') {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        let number = |text: &str| {
            text.parse::<u64>().map_err(|_| format!("{range:?} is not a number or a range"))
        };
        let (from, to) = (number(first)?, number(last)?);
        let more = to
            .checked_sub(from)
            .ok_or_else(|| format!("the range {range:?} ends before it begins"))?;
        let more = usize::try_from(more).unwrap_or(usize::MAX);
        if more.saturating_add(numbers.len()) >= limit {
            return Ok(None);
        }
        let width = first.len();
        check_length(width)?;
        numbers.extend((from..=to).map(|number| format!("{number:0width$}")));
    }
    Ok(Some(numbers))
}

/// Counts the tasks in an array specification such as `1-20:2,33%4`. Slurm truncates a long list
/// with `...`, and the omitted tasks appear once others have started.
pub(super) fn count_tasks(list: &str) -> u32 {
    let list = list.split_once('%').map_or(list, |(tasks, _)| tasks);
    let count = |range: &str| {
        let (range, step) = range.split_once(':').unwrap_or((range, "1"));
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        let (first, last) = (first.parse::<u32>().ok()?, last.parse::<u32>().ok()?);
        let steps = last.checked_sub(first)? / step.parse::<u32>().ok()?.max(1);
        Some(steps.saturating_add(1))
    };
    list.split(',').filter_map(count).fold(0, u32::saturating_add)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_lists_are_expanded_and_malformed_ones_are_rejected() {
        for (list, names) in [
            ("", vec![]),
            ("n1", vec!["n1"]),
            ("login,gpu[08-10,1]", vec!["login", "gpu08", "gpu09", "gpu10", "gpu1"]),
            ("r[1-2]n[1-2]-ib", vec!["r1n1-ib", "r1n2-ib", "r2n1-ib", "r2n2-ib"]),
        ] {
            assert_eq!(expand(list).unwrap(), names, "{list}");
        }
        for damaged in [
            "n[1",
            "n[[1]]",
            "n[a-b]",
            "n[0-4000000000]",
            "a[1-999]b[1-999]",
            "n[11-3]",
            "[11-3][]",
        ] {
            assert!(expand(damaged).is_err(), "{damaged}");
        }
    }

    #[test]
    fn host_list_is_limited_in_the_number_and_length_of_names() {
        for list in ["n[1-6]", "r[1-2]n[1-3]", "a,n[1-5]", "n[1-3,7-9]"] {
            assert_eq!(expand_up_to(list, 6).unwrap().len(), 6, "{list}");
            assert!(expand_up_to(list, 5).unwrap_err().contains("more than 5 names"), "{list}");
        }
        let long = "0".repeat(70_000);
        for list in [format!("n[{long}-9]"), format!("{long}[1-9]"), format!("[1-9]{long}")] {
            assert!(expand(&list).unwrap_err().contains("longer than 255"));
        }
    }

    #[test]
    fn fuzz_host_list_stays_within_its_limits() {
        let target = navarch_fuzz::Target::text("host_list", &["[", "]", "-", ",", "0", "99"]);
        target.seed("login,gpu[08-10,1]").seed("r[1-2]n[1-2]-ib").check(|input| {
            let names = expand_up_to(&String::from_utf8_lossy(input), 50).unwrap_or_default();
            assert!(names.len() <= 50);
            for name in names {
                assert!(name.len() <= MAX_NAME_BYTES && !name.contains(['[', ']', ',']), "{name}");
            }
        });
    }

    #[test]
    fn job_array_tasks_are_counted_from_index_lists_with_ranges_steps_or_a_truncated_end() {
        for (list, count) in
            [("7", 1), ("1-20%4", 20), ("1-49:2", 25), ("0-2,5,9-10", 6), ("1-3,5,...", 4), ("", 0)]
        {
            assert_eq!(count_tasks(list), count, "{list}");
        }
    }
}
