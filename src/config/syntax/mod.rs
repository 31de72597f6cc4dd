//! YAML with source locations, the formats of values, and errors that point to their lines.

pub(crate) mod address;
pub(crate) mod document;
pub(crate) mod duration;
pub(crate) mod error;
pub(crate) mod names;
pub(crate) mod nearest;
pub(crate) mod problem;
pub(crate) mod section;
pub(crate) mod values;
pub(crate) mod yaml;
