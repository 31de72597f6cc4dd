//! A block of keys, and the macro that declares it.

use std::sync::LazyLock;

use crate::{
    key::{
        declaration::{Key, KeyInfo},
        leaves::Leaves,
    },
    syntax::{document::Entry, names::check_name, problem::Report, section::Section, yaml::Yaml},
};

/// Declares blocks. Each key is written as `NAME: TYPE => FIELD;`, below a doc comment that becomes
/// its description in the schema. Keys are read in this order.
///
/// Without `=> FIELD`, the key gets the whole message. `include: OTHER.keys()` adds the keys of
/// another table. Methods of `Block`, such as `.check(f)`, may follow the block's name.
macro_rules! keys {
    ($(
        $(#[doc = $about:literal])+
        $visibility:vis static $table:ident: $message:ty = $block:literal
            $(.$hook:ident($with:expr))*
        {
            $($(#[doc = $doc:literal])* $name:ident: $key:expr $(=> $($field:ident).+)?;)+
        }
    )+) => {$(
        $visibility static $table: $crate::key::block::Block<$message> =
            $crate::key::block::Block::<$message>::new($block, concat!($($about),+), || {
                let mut all = Vec::new();
                $(all.extend($table.declare(
                    (stringify!($name), concat!($($doc),*)),
                    $key,
                    |message| &(*message)$($(.$field)+)?,
                    |message| &mut (*message)$($(.$field)+)?,
                ));)+
                all
            })$(.$hook($with))*;
    )+};
}
pub(crate) use keys;

/// A YAML map with fixed keys, whose values are stored in a `T`.
pub(crate) struct Block<T> {
    pub(crate) name: &'static str,
    pub(crate) description: &'static str,
    build: fn() -> Vec<Key<T>>,
    keys: LazyLock<Vec<Key<T>>>,
    check: fn(&Section<'_>, &mut T),
    summary: fn(&T, &str, &mut Leaves),
    reads: fn(&T, &KeyInfo) -> bool,
    writes: fn(&T, &KeyInfo) -> bool,
}

impl<T: 'static> Block<T> {
    pub(crate) const fn new(
        name: &'static str,
        about: &'static str,
        build: fn() -> Vec<Key<T>>,
    ) -> Self {
        Self {
            name,
            description: about.trim_ascii(),
            build,
            keys: LazyLock::new(build),
            check: |_, _| (),
            summary: |_, _, _| (),
            reads: |_, _| true,
            writes: |_, _| true,
        }
    }

    /// Sets the function that runs after the keys are read, for rules that involve several keys.
    pub(crate) const fn check(mut self, check: fn(&Section<'_>, &mut T)) -> Self {
        self.check = check;
        self
    }

    /// Sets the function that adds the block's options and `summarized` keys to a diff.
    pub(crate) const fn summary(mut self, summary: fn(&T, &str, &mut Leaves)) -> Self {
        self.summary = summary;
        self
    }

    /// Selects the keys to read, given the values of the earlier ones.
    pub(crate) const fn reads(mut self, reads: fn(&T, &KeyInfo) -> bool) -> Self {
        self.reads = reads;
        self
    }

    /// Selects the keys to export and to compare.
    pub(crate) const fn writes(mut self, writes: fn(&T, &KeyInfo) -> bool) -> Self {
        self.writes = writes;
        self
    }

    /// Implements one line of `keys!`. Included keys keep their names and descriptions.
    pub(crate) fn declare<V: 'static>(
        &self,
        (name, description): (&'static str, &'static str),
        keys: impl Into<Vec<Key<V>>>,
        get: fn(&T) -> &V,
        get_mut: fn(&mut T) -> &mut V,
    ) -> Vec<Key<T>> {
        let mut declared = Vec::new();
        for mut key in keys.into() {
            if key.info.name.is_empty() {
                (key.info.name, key.info.description) = (name, description.trim());
            }
            if key.info.block.is_empty() {
                key.info.block = self.name;
            }
            declared.push(key.at(get, get_mut));
        }
        declared
    }

    /// Returns the keys, for another block to include.
    pub(crate) fn keys(&self) -> Vec<Key<T>> {
        (self.build)()
    }

    pub(crate) fn infos(&self) -> impl Iterator<Item = &KeyInfo> {
        self.keys.iter().map(|key| &key.info)
    }

    pub(crate) fn names(&self) -> Vec<&'static str> {
        self.infos().map(|key| key.name).collect()
    }

    /// Returns whether `key` is declared, but only for other types than `kind`.
    pub(crate) fn ignores(&self, kind: &str, key: &str) -> bool {
        self.infos().any(|one| one.name == key && !one.is_used_by(kind))
    }

    /// Opens this block under `key`, and reports its unknown keys.
    pub(crate) fn open<'a>(&self, parent: &Section<'a>, key: &str) -> Option<Section<'a>> {
        parent.section(key, &self.names())
    }

    /// Opens each block of the list under `key`.
    pub(crate) fn open_list<'a>(&self, parent: &Section<'a>, key: &str) -> Vec<Section<'a>> {
        parent.sections(key, &self.names())
    }

    /// Opens one block of a map, and validates its name.
    pub(crate) fn open_entry<'a>(
        &self,
        map: &Section<'a>,
        entry: &'a Entry,
    ) -> Option<Section<'a>> {
        let (path, span) = (map.key(&entry.key), entry.key_span.clone());
        if let Err(message) = check_name(&entry.key) {
            map.report.problem(&path, span.clone(), message);
        }
        Section::open(map.report, path, span, &entry.node, &self.names())
    }

    /// Reads a block into `message`. An omitted key without a default leaves its field unchanged.
    pub(crate) fn read_into(&self, section: &Section<'_>, message: &mut T) {
        for key in self.keys.iter() {
            if (self.reads)(message, &key.info) {
                (key.read)(section, key.info.name, message);
            }
        }
        (self.check)(section, message);
    }

    /// Like `read_into`, but takes and returns the message.
    pub(crate) fn read_over(&self, section: &Section<'_>, mut message: T) -> T {
        self.read_into(section, &mut message);
        message
    }

    /// Reads the block under `key`, or sets the defaults if it is absent.
    pub(crate) fn read_under(&self, parent: &Section<'_>, key: &str, message: &mut T) {
        match self.open(parent, key) {
            Some(section) => self.read_into(&section, message),
            None => self.read_into(&Section::empty(&Report::new("", "")), message),
        }
    }

    fn written(&self, message: &T) -> impl Iterator<Item = &Key<T>> {
        self.keys.iter().filter(move |key| (self.writes)(message, &key.info))
    }

    pub(crate) fn write(&self, message: &T) -> Yaml {
        let entry =
            |key: &Key<T>| Some((key.info.name.to_owned(), (key.write)(message, key.info.name)?));
        Yaml::Map(self.written(message).filter_map(entry).collect())
    }

    /// Writes a map of blocks by name, unless it is empty.
    pub(crate) fn write_named<'a>(
        &self,
        all: impl Iterator<Item = (&'a String, &'a T)>,
    ) -> Option<Yaml> {
        Yaml::Map(all.map(|(name, one)| (name.clone(), self.write(one))).collect()).nonempty()
    }

    /// Adds the values of the block at `path` to a diff.
    pub(crate) fn diff(&self, message: &T, path: &str, leaves: &mut Leaves) {
        for key in self.written(message) {
            (key.diff)(
                message,
                format!("{path}.{}", key.info.name).trim_start_matches('.'),
                leaves,
            );
        }
        (self.summary)(message, path, leaves);
    }

    /// Returns a key for this block. Its defaults also apply if it is absent.
    pub(crate) fn nested(&'static self) -> Key<T> {
        Key::new(self.name)
            .read(move |parent, key, message| self.read_under(parent, key, message))
            .write(move |message| self.write(message).nonempty())
            .diff(move |message, path, leaves| self.diff(message, path, leaves))
    }
}

impl<T: Default + PartialEq + 'static> Block<T> {
    pub(crate) fn read(&self, section: &Section<'_>) -> T {
        self.read_over(section, T::default())
    }

    /// Returns the values of an empty block.
    pub(crate) fn defaults(&self) -> T {
        self.read(&Section::empty(&Report::new("", "")))
    }

    /// Like `keys`, for a message that is absent unless one of its fields is set.
    pub(crate) fn optional_keys(&self) -> Vec<Key<Option<T>>> {
        self.keys().into_iter().map(Key::in_optional).collect()
    }

    /// Returns a key for this block, which is stored as `None` if it is absent.
    pub(crate) fn optional(&'static self) -> Key<Option<T>> {
        Key::<Option<T>>::new(self.name)
            .read(move |parent, key, message| {
                if let Some(section) = self.open(parent, key) {
                    self.read_into(&section, message.get_or_insert_default());
                }
            })
            .write(move |one| one.as_ref().map(|one| self.write(one)))
            .diff(move |one, path, leaves| one.iter().for_each(|one| self.diff(one, path, leaves)))
    }

    /// Returns a key for a list of these blocks.
    pub(crate) fn list(&'static self) -> Key<Vec<T>> {
        Key::<Vec<T>>::new(format!("list of {}", self.name))
            .read(move |parent, key, all| {
                all.extend(self.open_list(parent, key).iter().map(|one| self.read(one)));
            })
            .write(move |all| {
                Yaml::List(all.iter().map(|one| self.write(one)).collect()).nonempty()
            })
            .diff(move |all, path, leaves| {
                for (position, one) in all.iter().enumerate() {
                    self.diff(one, &format!("{path}[{position}]"), leaves);
                }
            })
    }

    /// Returns a key for a map of these blocks, which is stored as a list. It still needs a parser.
    pub(crate) fn named(&'static self, name: fn(&T) -> &String) -> Key<Vec<T>> {
        Key::<Vec<T>>::new(format!("map of {}", self.name))
            .write(move |all| self.write_named(all.iter().map(|one| (name(one), one))))
            .diff(move |all, path, leaves| {
                all.iter().for_each(|one| self.diff(one, &format!("{path}.{}", name(one)), leaves));
            })
    }
}
