use std::{fmt, ops::Range};

use navarch_util::is_invisible;
use serde::{
    Deserialize, Deserializer,
    de::{MapAccess, SeqAccess, Visitor},
};
use serde_json::{Number, Value as Json};
use serde_saphyr::{
    DefaultMessageFormatter, DuplicateKeyPolicy, Error, ExternalMessageSource, Location,
    MessageFormatter as _, NonFiniteFloatPolicy, Options, Spanned, budget::BudgetBreach,
    granit_parser::ErrorKind,
};

use super::problem::Report;

/// Maximum YAML nesting depth. The deepest valid key needs fewer than 20 levels.
const MAX_DEPTH: usize = 48;
/// Maximum number of YAML nodes after alias expansion, which is enough for thousands of pools.
const MAX_NODES: usize = 200_000;

/// A YAML value with its source location.
#[derive(Debug)]
pub struct Node {
    /// The content, with aliases expanded.
    pub value: Value,
    /// Byte range of the value. For an alias, this is the range of the alias itself.
    pub span: Range<usize>,
}

impl Node {
    /// Converts the value to JSON. A number that JSON readers cannot hold, such as an ID of more than
    /// 64 bits, becomes a string with its spelling in the file.
    pub fn to_json(&self) -> Json {
        match &self.value {
            Value::Null => Json::Null,
            Value::Scalar { kind, text } => {
                let typed = match *kind {
                    Kind::Flag(flag) => Some(Json::Bool(flag)),
                    Kind::Whole(whole) => Number::from_i128(whole).map(Json::Number),
                    Kind::Number(number) => Number::from_f64(number).map(Json::Number),
                    Kind::Text => None,
                };
                typed.unwrap_or_else(|| Json::String(text.clone()))
            }
            Value::List(items) => items.iter().map(Self::to_json).collect(),
            Value::Map(entries) => {
                entries.iter().map(|entry| (entry.key.clone(), entry.node.to_json())).collect()
            }
        }
    }
}

/// The content of a [`Node`].
#[derive(Debug)]
pub enum Value {
    /// An empty value, `null` or `~`.
    Null,
    /// A string, number or boolean.
    Scalar {
        /// The scalar's type, as inferred by the YAML parser.
        kind: Kind,
        /// The value as text, without quotes.
        text: String,
    },
    /// A sequence.
    List(Vec<Node>),
    /// A mapping, with its entries in file order.
    Map(Vec<Entry>),
}

/// The inferred type of a scalar. Quoted scalars are always text.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    Flag(bool),
    Whole(i128),
    Number(f64),
    Text,
}

/// A map entry. Duplicate keys are kept, so that the reader can report both locations.
#[derive(Debug)]
pub struct Entry {
    pub key: String,
    pub key_span: Range<usize>,
    pub node: Node,
}

/// Parses a file's single YAML document. On failure, adds a problem to `report` and returns `None`.
pub fn parse(report: &Report, text: &str) -> Option<Node> {
    match serde_saphyr::from_str_with_options::<Raw>(text, options()) {
        Ok(raw) => Some(raw.finish(report)),
        Err(error) => {
            let mut span = error.location().map_or(0..0, |location| span_of(&location, text.len()));
            // Point a tab error at the tab itself. The parser points to the start of the preceding
            // value, which may be several lines earlier.
            if let Error::ExternalMessage { source, .. } = &error
                && let ExternalMessageSource::Parser(cause) = &**source
                && matches!(cause.kind(), ErrorKind::TabInPlainScalar)
                && let Some(tab) = text.get(span.start..).and_then(|rest| rest.find('\t'))
            {
                span = span.start + tab..span.start + tab + 1;
            }
            let message = match &error {
                Error::Budget { breach: BudgetBreach::Documents { .. }, .. } => {
                    "the file has several documents; remove the `---` between them".into()
                }
                error => DefaultMessageFormatter.format_message(error),
            };
            let hint = invisible_character(text).unwrap_or_default();
            report.problem("", span, format!("not usable as YAML: {message}{hint}"));
            None
        }
    }
}

/// Returns an error message suffix with the line of the first invisible character outside a
/// comment.
fn invisible_character(text: &str) -> Option<String> {
    navarch_host::plain_text(text).lines().zip(1..).find_map(|(line, number)| {
        let code = u32::from(line.split('#').next()?.chars().find(|letter| is_invisible(*letter))?);
        Some(format!(
            "; line {number} has a no-break space or another invisible character (U+{code:04X}): \
             retype it with plain spaces"
        ))
    })
}

fn options() -> Options {
    serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_depth: MAX_DEPTH,
            max_nodes: MAX_NODES,
            max_documents: 1,
            // Do not limit the aliases per anchor, because many pools may share one anchor. The
            // limits on the expanded document's size still stop alias bombs.
            enforce_alias_anchor_ratio: false,
            max_aliases: 20_000,
            max_anchors: 1_000,
        },
        alias_limits: serde_saphyr::alias_limits! {
            max_total_replayed_events: MAX_NODES,
            max_replay_stack_depth: 16,
        },
        duplicate_keys: DuplicateKeyPolicy::PassThrough,
        // Otherwise, the parser limits the number of consecutive comment lines.
        emit_comments: false,
        non_finite_float_policy: NonFiniteFloatPolicy::PassThrough,
        reject_tagged_field_names: false,
        with_snippet: false,
    }
}

/// Returns a location's byte range, clamped to `length`.
fn span_of(location: &Location, length: usize) -> Range<usize> {
    let span = location.span();
    let narrow = |value: Option<u64>| value.and_then(|value| usize::try_from(value).ok());
    let start = narrow(span.byte_offset()).unwrap_or_default().min(length);
    let bytes = narrow(span.byte_len()).unwrap_or_default();
    start..start.saturating_add(bytes).min(length)
}

/// A value as returned by the parser. [`Raw::finish`] restores the original spelling of scalars.
struct Raw(Spanned<RawValue>);

enum RawValue {
    Null,
    Plain(Kind),
    Text(String),
    List(Vec<Raw>),
    Map(Vec<(Spanned<String>, Raw)>),
}

impl Raw {
    fn finish(self, report: &Report) -> Node {
        let Spanned { value, referenced, defined } = self.0;
        let length = report.length();
        let value = match value {
            RawValue::Null => Value::Null,
            RawValue::Plain(kind) => Value::Scalar {
                kind,
                text: report.slice(&span_of(&defined, length)).trim().to_owned(),
            },
            RawValue::Text(text) => Value::Scalar { kind: Kind::Text, text },
            RawValue::List(items) => {
                Value::List(items.into_iter().map(|item| item.finish(report)).collect())
            }
            RawValue::Map(entries) => Value::Map(
                entries
                    .into_iter()
                    .map(|(key, value)| Entry {
                        key_span: span_of(&key.referenced, length),
                        key: key.value,
                        node: value.finish(report),
                    })
                    .collect(),
            ),
        };
        let span = span_of(&referenced, length);
        Node { value, span }
    }
}

impl<'de> Deserialize<'de> for Raw {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Spanned::deserialize(deserializer).map(Self)
    }
}

impl<'de> Deserialize<'de> for RawValue {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(RawVisitor)
    }
}

struct RawVisitor;

impl<'de> Visitor<'de> for RawVisitor {
    type Value = RawValue;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a scalar, a list or a map")
    }

    fn visit_bool<E>(self, value: bool) -> Result<RawValue, E> {
        Ok(RawValue::Plain(Kind::Flag(value)))
    }

    fn visit_i64<E>(self, value: i64) -> Result<RawValue, E> {
        Ok(RawValue::Plain(Kind::Whole(value.into())))
    }

    fn visit_u64<E>(self, value: u64) -> Result<RawValue, E> {
        Ok(RawValue::Plain(Kind::Whole(value.into())))
    }

    fn visit_i128<E>(self, value: i128) -> Result<RawValue, E> {
        Ok(RawValue::Plain(Kind::Whole(value)))
    }

    fn visit_u128<E>(self, value: u128) -> Result<RawValue, E> {
        Ok(RawValue::Plain(i128::try_from(value).map_or(Kind::Number(value as f64), Kind::Whole)))
    }

    fn visit_f64<E>(self, value: f64) -> Result<RawValue, E> {
        Ok(RawValue::Plain(Kind::Number(value)))
    }

    fn visit_str<E>(self, value: &str) -> Result<RawValue, E> {
        Ok(RawValue::Text(value.to_owned()))
    }

    fn visit_string<E>(self, value: String) -> Result<RawValue, E> {
        Ok(RawValue::Text(value))
    }

    fn visit_unit<E>(self) -> Result<RawValue, E> {
        Ok(RawValue::Null)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<RawValue, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element()? {
            list.push(item);
        }
        Ok(RawValue::List(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<RawValue, A::Error> {
        let mut map = Vec::new();
        while let Some(entry) = entries.next_entry()? {
            map.push(entry);
        }
        Ok(RawValue::Map(map))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tree(text: &str) -> (Node, Report) {
        let report = Report::new("t.yaml", text);
        let node = parse(&report, text).expect("parses");
        (node, report)
    }

    fn entries(node: &Node) -> &[Entry] {
        match &node.value {
            Value::Map(entries) => entries,
            other => panic!("not a map: {other:?}"),
        }
    }

    #[test]
    fn yaml_scalars_keep_original_spelling_and_span() {
        let text = "a: 1.10\nbb:  yes # why\nc: \"5\"\nd: 0x10\ne: ~\nf: ü\ng: 007\nh: 0x1ffffffffffffffff\n";
        let (node, report) = tree(text);
        let actual: Vec<_> = entries(&node)
            .iter()
            .map(|entry| {
                let slice = report.slice(&entry.node.span);
                match &entry.node.value {
                    Value::Scalar { kind, text } => {
                        format!("{}={slice}:{text}:{kind:?}", entry.key)
                    }
                    other => format!("{}={other:?}", entry.key),
                }
            })
            .collect();
        assert_eq!(
            actual,
            [
                "a=1.10:1.10:Number(1.1)",
                "bb=yes:yes:Flag(true)",
                "c=\"5\":5:Text",
                "d=0x10:0x10:Whole(16)",
                "e=Null",
                "f=ü:ü:Text",
                "g=007:007:Number(7.0)",
                "h=0x1ffffffffffffffff:0x1ffffffffffffffff:Whole(36893488147419103231)",
            ]
        );
        assert_eq!(report.slice(&entries(&node)[1].key_span), "bb");
    }

    #[test]
    fn yaml_integer_above_64_bits_becomes_a_json_string_with_all_its_digits() {
        let text = "\u{feff}# ü\r\nids: [&a 18446744073709551616, *a, 0x1ffffffffffffffff, \
                    -9223372036854775809, 18446744073709551615, -9223372036854775808]\r\n\
                    others: [true, 1.5, '7', ~]\r\n";
        let expected = serde_json::json!({
            "ids": [
                "18446744073709551616",
                "18446744073709551616",
                "0x1ffffffffffffffff",
                "-9223372036854775809",
                u64::MAX,
                i64::MIN
            ],
            "others": [true, 1.5, "7", null],
        });
        assert_eq!(tree(text).0.to_json(), expected);
    }

    #[test]
    fn yaml_merge_keys_and_aliases_are_expanded() {
        let (node, report) = tree("x: &x {a: 1, b: 2.50}\ny:\n  <<: *x\n  a: 3\nz: *x\n");
        let y = entries(&entries(&node)[1].node);
        let mut keys: Vec<_> = y.iter().map(|entry| entry.key.as_str()).collect();
        keys.sort_unstable();
        assert_eq!(keys, ["a", "b"]);
        assert_eq!(report.slice(&entries(&node)[2].node.span), "*x");
        let z = entries(&entries(&node)[2].node);
        assert!(matches!(&z[1].node.value, Value::Scalar { text, .. } if text == "2.50"));
    }

    #[test]
    fn yaml_list_may_start_with_thousands_of_comment_lines() {
        let (node, _) = tree(&format!("a:\n{}  - b: 1\n", "  # - b: 0\n".repeat(5_000)));
        assert!(matches!(&entries(&node)[0].node.value, Value::List(items) if items.len() == 1));
    }

    #[test]
    fn yaml_syntax_error_is_reported_on_its_line() {
        let table = [
            ("ü: 1\na:\n  b: 1\n\tc: 2\n", 4..=4),
            ("a:\n  b: ü\n  c 2\n  d: 3\n", 3..=4),
            ("a: 1\n```\n", 2..=2),
            ("a: \"1\nb: 2\n", 1..=3),
        ];
        for (text, lines) in table {
            let report = Report::new("t.yaml", text);
            assert!(parse(&report, text).is_none(), "{text}");
            let problems = report.finish().expect_err("a problem");
            let line = problems.iter().next().map_or(0, |problem| problem.line);
            assert!(lines.contains(&line), "{text}: {problems}");
        }
    }

    #[test]
    fn yaml_alias_bombs_and_deep_nesting_are_rejected() {
        let mut bomb = String::from("a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n");
        for level in 1..10 {
            let aliases = vec![format!("*a{}", level - 1); 10].join(", ");
            bomb.push_str(&format!("a{level}: &a{level} [{aliases}]\n"));
        }
        let deep = format!("a: {}{}", "[".repeat(200), "]".repeat(200));
        let documents = "a: 1\n---\nb: 2\n".to_owned();
        for text in [bomb, deep, documents, "a: [1\nb: }".to_owned(), "a: *nope\n".to_owned()] {
            let report = Report::new("t.yaml", &text);
            assert!(parse(&report, &text).is_none(), "{text}");
            let problems = report.finish().expect_err("a problem");
            assert!(problems.to_string().starts_with("t.yaml:"), "{problems}");
        }
    }
}
