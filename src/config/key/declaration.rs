//! One key: its description, and how it is read, exported and compared.

use crate::{
    key::leaves::Leaves,
    syntax::{section::Section, yaml::Yaml},
};

type Read<T> = Box<dyn Fn(&Section<'_>, &str, &mut T) + Send + Sync>;
type Write<T> = Box<dyn Fn(&T, &str) -> Option<Yaml> + Send + Sync>;
type Diff<T> = Box<dyn Fn(&T, &str, &mut Leaves) + Send + Sync>;

/// The properties of a key that do not depend on where its value is stored.
#[derive(Clone, Default)]
pub(crate) struct KeyInfo {
    pub(crate) name: &'static str,
    /// The block under which the reference page lists the key.
    pub(crate) block: &'static str,
    pub(crate) description: &'static str,
    /// The type, such as `duration`, `list of text` or the name of a block.
    pub(crate) kind: String,
    /// The default, as the reference page shows it.
    pub(crate) default: Option<String>,
    pub(crate) is_required: bool,
    /// Whether the key configures one replica instead of the fleet.
    pub(crate) is_local: bool,
    /// Whether the value is stored in a map of strings instead of a field.
    pub(crate) is_option: bool,
    /// The values of the block's `type` that use the key. Empty means all.
    pub(crate) types: &'static [&'static str],
}

impl KeyInfo {
    pub(crate) fn is_used_by(&self, kind: &str) -> bool {
        self.types.is_empty() || self.types.contains(&kind)
    }
}

/// A key whose value is stored in a `T`.
pub(crate) struct Key<T> {
    pub(super) info: KeyInfo,
    pub(super) read: Read<T>,
    pub(super) write: Write<T>,
    pub(super) diff: Diff<T>,
}

impl<T: 'static> Key<T> {
    /// Starts a key with irregular syntax. It does only what `read`, `write` and `diff` add.
    pub(crate) fn new(kind: impl Into<String>) -> Self {
        Self {
            info: KeyInfo { kind: kind.into(), ..KeyInfo::default() },
            read: Box::new(|_, _, _| ()),
            write: Box::new(|_, _| None),
            diff: Box::new(|_, _, _| ()),
        }
    }

    /// Sets the parser, which gets the enclosing block and the key's name. It also runs if the key
    /// is absent.
    pub(crate) fn read(
        self,
        read: impl Fn(&Section<'_>, &str, &mut T) + Send + Sync + 'static,
    ) -> Self {
        Self { read: Box::new(read), ..self }
    }

    /// Adds a step after the parser.
    pub(crate) fn then(
        self,
        next: impl Fn(&Section<'_>, &str, &mut T) + Send + Sync + 'static,
    ) -> Self {
        let first = self.read;
        let read: Read<T> = Box::new(move |section, key, value| {
            first(section, key, value);
            next(section, key, value);
        });
        Self { read, ..self }
    }

    /// Sets the exported value. `None` omits the key.
    pub(crate) fn write(self, write: impl Fn(&T) -> Option<Yaml> + Send + Sync + 'static) -> Self {
        Self { write: Box::new(move |value, _| write(value)), ..self }
    }

    /// Sets the function that adds the value to a diff. It gets the key's full path.
    pub(crate) fn diff(self, diff: impl Fn(&T, &str, &mut Leaves) + Send + Sync + 'static) -> Self {
        Self { diff: Box::new(diff), ..self }
    }

    /// Stores the value in another form, such as in several fields of a `P`.
    pub(crate) fn converted<P: 'static>(self, get: fn(&P) -> T, set: fn(&mut P, T)) -> Key<P> {
        let Self { info, read, write, diff } = self;
        Key::<P> {
            info,
            read: Box::new(move |section, key, parent| {
                let mut value = get(parent);
                read(section, key, &mut value);
                set(parent, value);
            }),
            write: Box::new(move |parent, key| write(&get(parent), key)),
            diff: Box::new(move |parent, path, leaves| diff(&get(parent), path, leaves)),
        }
    }

    /// Marks a key of `server` that configures one replica, and is neither exported nor compared.
    pub(crate) fn local(mut self) -> Self {
        self.info.is_local = true;
        self.read_only()
    }

    /// Marks a key that is neither exported nor compared.
    pub(crate) fn read_only(self) -> Self {
        self.write(|_| None).diff(|_, _, _| ())
    }

    /// Limits the key to some values of its block's `type`.
    pub(crate) fn used_by(mut self, types: &'static [&'static str]) -> Self {
        self.info.types = types;
        self
    }

    /// Reports the key as missing, with an example, if `is_missing` holds for the parsed value.
    pub(crate) fn required(mut self, example: &'static str, is_missing: fn(&T) -> bool) -> Self {
        self.info.is_required = true;
        self.then(move |section, key, value| {
            if is_missing(value) {
                section.missing(key, example);
            }
        })
    }

    /// Takes the description from the key of the same name in another block.
    pub(crate) fn described_in(mut self, block: &'static str) -> Self {
        self.info.block = block;
        self
    }

    /// Stores the value in a part of a `P`.
    pub(super) fn at<P: 'static>(self, get: fn(&P) -> &T, get_mut: fn(&mut P) -> &mut T) -> Key<P> {
        let Self { info, read, write, diff } = self;
        Key {
            info,
            read: Box::new(move |section, key, parent| read(section, key, get_mut(parent))),
            write: Box::new(move |parent, key| write(get(parent), key)),
            diff: Box::new(move |parent, path, leaves| diff(get(parent), path, leaves)),
        }
    }
}

impl<T: Default + PartialEq + 'static> Key<T> {
    /// Stores the value in a message that is absent unless one of its fields is set.
    pub(super) fn in_optional(self) -> Key<Option<T>> {
        let Self { info, read, write, diff } = self;
        Key::<Option<T>> {
            info,
            read: Box::new(move |section, key, message| {
                read(section, key, message.get_or_insert_default());
                message.take_if(|message| *message == T::default());
            }),
            write: Box::new(move |message, key| write(message.as_ref()?, key)),
            diff: Box::new(move |message, path, leaves| {
                message.iter().for_each(|message| diff(message, path, leaves));
            }),
        }
    }
}

impl<T> From<Key<T>> for Vec<Key<T>> {
    fn from(key: Key<T>) -> Self {
        vec![key]
    }
}
