//! The applied configuration, its defaults and its history.

pub(crate) mod apply;
pub(crate) mod queries;
pub(crate) mod settings;
