//! The texts of feature level 2 and higher. They can change only until level 2 is released.

mod credentials;
mod group;
mod health;
mod instances;
mod nodes;
mod pools;

pub(crate) use credentials::*;
pub(crate) use group::*;
pub(crate) use health::*;
pub(crate) use instances::*;
pub(crate) use nodes::*;
pub(crate) use pools::*;
