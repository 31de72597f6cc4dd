//! The types of values that keys can have.

use std::ops::RangeInclusive;

use crate::{
    key::{
        declaration::{Key, KeyInfo},
        field::{Field, Options},
    },
    syntax::{
        duration::format_millis,
        names::{check_header, is_variable_name},
        values::Zero,
        yaml::Yaml,
    },
};

pub(crate) const SECOND_MS: u64 = 1_000;
pub(crate) const MINUTE_MS: u64 = 60 * SECOND_MS;
pub(crate) const HOUR_MS: u64 = 60 * MINUTE_MS;

/// A single line. An empty string counts as omitted.
pub(crate) fn text() -> Field<String> {
    text_or_empty().filter(|text| !text.is_empty())
}

/// A single line. An empty string is validated like any other.
pub(crate) fn text_or_empty() -> Field<String> {
    Field::new("text", |section, key| section.text(key), String::clone)
        .exported(|text| Yaml::plain(text))
}

/// A single line that must be present and not empty.
pub(crate) fn required_text(example: &'static str) -> Field<String> {
    text().parsed(move |section, key| section.required_text(key, example)).required(example)
}

/// The contents of a file, which cannot be combined with the keys in `others`.
pub(crate) fn file_text(limit: u64, others: &'static [&str]) -> Field<String> {
    text().parsed(move |section, key| Some(section.inline_file(key, others, limit)))
}

/// The name of an environment variable. An invalid value is not echoed in the error, because it may
/// be the secret itself.
pub(crate) fn variable() -> Field<String> {
    let message = "expected the name of an environment variable (letters, digits and `_`), not the \
                   secret itself";
    text().valid(move |name: &str| require(is_variable_name(name), message))
}

/// One of several words.
pub(crate) fn choice<const N: usize>(words: [&'static str; N]) -> Field<String> {
    text().kind(&(words.join(",") + ",")).parsed(move |section, key| section.choice(key, &words))
}

/// One of two words, stored as whether it is the second.
pub(crate) fn switch(off: &'static str, on: &'static str) -> Field<bool> {
    Field::new(
        &format!("{off},{on}"),
        move |section, key| Some(section.choice(key, &[off, on])? == on),
        move |is_on| if *is_on { on } else { off }.to_owned(),
    )
}

pub(crate) fn flag() -> Field<bool> {
    Field::new("boolean", |section, key| section.flag(key), bool::to_string)
}

pub(crate) fn whole(range: RangeInclusive<u32>) -> Field<u32> {
    Field::new("integer", move |section, key| section.whole(key, range.clone()), u32::to_string)
}

pub(crate) fn number(range: RangeInclusive<f64>) -> Field<f64> {
    Field::new("number", move |section, key| section.number(key, range.clone()), f64::to_string)
}

/// A duration greater than zero, stored in milliseconds.
pub(crate) fn duration() -> Field<u64> {
    Field::new("duration", |at, key| at.duration_ms(key, Zero::Refused), |ms| format_millis(*ms))
}

pub(crate) fn duration_or_zero() -> Field<u64> {
    duration().parsed(|section, key| section.duration_ms(key, Zero::Allowed))
}

/// A list of single lines.
pub(crate) fn texts() -> Field<Vec<String>> {
    let show = |items: &Vec<String>| match items.is_empty() {
        true => String::new(),
        false => format!("[{}]", items.join(", ")),
    };
    Field::new("list of text", |section, key| section.texts(key), show)
        .exported(|items| Yaml::List(items.iter().map(|item| Yaml::plain(item)).collect()))
}

/// A map of single lines.
pub(crate) fn text_map() -> Key<Options> {
    Key::<Options>::new("map of text")
        .read(|section, key, map| map.extend(section.text_map(key)))
        .write(|map| {
            let entries = map.iter().map(|(name, value)| (name.clone(), Yaml::plain(value)));
            Yaml::Map(entries.collect()).nonempty()
        })
        .diff(|map, path, leaves| {
            for (name, value) in map {
                leaves.put(&format!("{path}.{name}"), format!("`{value}`"));
            }
        })
}

/// HTTP headers. Diffs hide their values.
pub(crate) fn headers() -> Key<Options> {
    let checked = text_map().then(|section, key, _| {
        for (name, value) in section.text_map(key) {
            check_header(&name, &value).unwrap_or_else(|message| section.problem(key, message));
        }
    });
    checked.diff(|map, path, leaves| {
        for (name, value) in map {
            leaves.put_shown_as(&format!("{path}.{name}"), value, "not shown");
        }
    })
}

/// A map whose entries are stored among other options, as `KEY.NAME`.
pub(crate) fn option_map(map: Key<Options>) -> Key<Options> {
    let Key { info, read, write, .. } = map;
    Key::<Options> {
        info: KeyInfo { is_option: true, ..info },
        read: Box::new(move |section, key, options| {
            let mut own = Options::new();
            read(section, key, &mut own);
            options.extend(own.into_iter().map(|(name, value)| (format!("{key}.{name}"), value)));
        }),
        write: Box::new(move |options, key| {
            let own = options.iter().filter_map(|(name, value)| {
                Some((name.strip_prefix(key)?.strip_prefix('.')?.to_owned(), value.clone()))
            });
            write(&own.collect(), key)
        }),
        diff: Box::new(|_, _, _| ()),
    }
}

/// Returns `message` as an error unless a value is valid.
pub(crate) fn require(is_valid: bool, message: impl Into<String>) -> Result<(), String> {
    if is_valid { Ok(()) } else { Err(message.into()) }
}
