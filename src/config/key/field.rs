//! A key that holds one value, such as a number or a list of strings.

use std::{borrow::Borrow, collections::BTreeMap, str::FromStr, sync::Arc};

use crate::{
    key::declaration::{Key, KeyInfo},
    syntax::{section::Section, yaml::Yaml},
};

type Parse<V> = Box<dyn Fn(&Section<'_>, &str) -> Option<V> + Send + Sync>;

/// Values that are stored as strings, by key.
pub(crate) type Options = BTreeMap<String, String>;

/// A key whose value is stored in one field. As in protobuf, a field that is zero or empty counts
/// as unset, so exports and diffs omit it.
pub(crate) struct Field<V> {
    info: KeyInfo,
    parse: Parse<V>,
    show: Arc<dyn Fn(&V) -> String + Send + Sync>,
    export: Box<dyn Fn(&V) -> Yaml + Send + Sync>,
    default: Option<V>,
    exports_zero: bool,
    diffs_zero: bool,
}

impl<V: Clone + Default + PartialEq + Send + Sync + 'static> Field<V> {
    /// Creates a type of value. `show` formats it for diffs and exports.
    pub(crate) fn new(
        kind: &str,
        parse: impl Fn(&Section<'_>, &str) -> Option<V> + Send + Sync + 'static,
        show: impl Fn(&V) -> String + Send + Sync + 'static,
    ) -> Self {
        let show = Arc::new(show);
        Self {
            info: KeyInfo { kind: kind.to_owned(), ..KeyInfo::default() },
            parse: Box::new(parse),
            show: show.clone(),
            export: Box::new(move |value| Yaml::Scalar(show(value))),
            default: None,
            exports_zero: false,
            diffs_zero: false,
        }
    }

    /// Replaces the type that the schema states.
    pub(crate) fn kind(mut self, kind: &str) -> Self {
        kind.clone_into(&mut self.info.kind);
        self
    }

    /// Replaces the parser.
    pub(crate) fn parsed(
        self,
        parse: impl Fn(&Section<'_>, &str) -> Option<V> + Send + Sync + 'static,
    ) -> Self {
        Self { parse: Box::new(parse), ..self }
    }

    /// Replaces the format in diffs.
    pub(crate) fn shown(self, show: fn(&V) -> String) -> Self {
        Self { show: Arc::new(show), ..self }
    }

    /// Replaces the format in exports.
    pub(crate) fn exported(self, export: fn(&V) -> Yaml) -> Self {
        Self { export: Box::new(export), ..self }
    }

    /// Sets the value that is stored if the key is omitted. If the field has a higher feature level
    /// than its message, files without the key then need that level.
    pub(crate) fn default(mut self, value: V) -> Self {
        let shown = (self.show)(&value);
        let is_number = shown.parse::<f64>().is_ok();
        self.info.default = Some(if is_number { shown } else { format!("`{shown}`") });
        Self { default: Some(value), ..self }.diffs_zero()
    }

    pub(crate) fn exports_zero(self) -> Self {
        Self { exports_zero: true, ..self }
    }

    pub(crate) fn diffs_zero(self) -> Self {
        Self { diffs_zero: true, ..self }
    }

    /// Treats zero or empty as a value like any other.
    pub(crate) fn keeps_zero(self) -> Self {
        self.exports_zero().diffs_zero()
    }

    /// Omits the key from diffs, where another line covers it.
    pub(crate) fn summarized(self) -> Self {
        self.shown(|_| String::new())
    }

    fn after(
        self,
        next: impl Fn(&Section<'_>, &str, Option<V>) -> Option<V> + Send + Sync + 'static,
    ) -> Self {
        let parse = self.parse;
        Self { parse: Box::new(move |block, key| next(block, key, parse(block, key))), ..self }
    }

    /// Reports the key as missing if it is absent, with an example value.
    pub(crate) fn required(mut self, example: &'static str) -> Self {
        self.info.is_required = true;
        self.after(move |section, key, value| {
            if !section.has(key) {
                section.missing(key, example);
            }
            value
        })
    }

    /// Treats the key as omitted unless `keep` holds for its value.
    pub(crate) fn filter(self, keep: fn(&V) -> bool) -> Self {
        self.after(move |_, _, value| value.filter(keep))
    }

    /// Reports the error that `check` returns for a configured value.
    pub(crate) fn valid<B: ?Sized + 'static>(
        self,
        check: impl Fn(&B) -> Result<(), String> + Send + Sync + 'static,
    ) -> Self
    where
        V: Borrow<B>,
    {
        self.after(move |section, key, value| {
            if let Some(Err(message)) = value.as_ref().map(|value| check(value.borrow())) {
                section.problem(key, message);
            }
            value
        })
    }

    /// Limits the key to some values of its block's `type`.
    pub(crate) fn used_by(mut self, types: &'static [&'static str]) -> Self {
        self.info.types = types;
        self
    }

    /// Converts this to a `Key`, whose functions can be replaced.
    pub(crate) fn key(self) -> Key<V> {
        let Self { info, parse, show, export, default, exports_zero, diffs_zero } = self;
        Key::<V> { info, ..Key::new("") }
            .read(move |section, key, field| {
                if let Some(value) = parse(section, key).or_else(|| default.clone()) {
                    *field = value;
                }
            })
            .write(move |value| (exports_zero || *value != V::default()).then(|| export(value)))
            .diff(move |value, path, leaves| {
                if diffs_zero || *value != V::default() {
                    leaves.put(path, show(value));
                }
            })
    }

    /// Stores the value in an `optional` field, where zero differs from unset.
    pub(crate) fn optional(self) -> Key<Option<V>> {
        let Self { info, parse, show, export, default, .. } = self;
        Key::<Option<V>> { info, ..Key::new("") }
            .read(move |block, key, field| {
                *field = parse(block, key).or_else(|| default.clone()).or(field.take());
            })
            .write(move |value| value.as_ref().map(&export))
            .diff(move |value, path, leaves| value.iter().for_each(|it| leaves.put(path, show(it))))
    }

    /// Stores the value under the key's name in a map, which the block's `summary` adds to diffs.
    pub(crate) fn option(self) -> Key<Options>
    where
        V: FromStr + ToString,
    {
        let Self { info, parse, export, default, .. } = self;
        Key::<Options> {
            info: KeyInfo { is_option: true, ..info },
            read: Box::new(move |section, key, options| {
                let value = parse(section, key).or_else(|| default.clone());
                let text = value.map(|value| value.to_string()).filter(|text| !text.is_empty());
                options.extend(text.map(|text| (key.to_owned(), text)));
            }),
            write: Box::new(move |options, key| Some(export(&options.get(key)?.parse().ok()?))),
            diff: Box::new(|_, _, _| ()),
        }
    }
}

impl<V: Clone + Default + PartialEq + Send + Sync + 'static> From<Field<V>> for Vec<Key<V>> {
    fn from(field: Field<V>) -> Self {
        vec![field.key()]
    }
}
