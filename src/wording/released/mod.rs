//! The texts of feature levels 0 and 1. Never edit them: replicas of release 0.2.0 store the same
//! bytes.

mod credentials;
mod group;
mod health;
mod instances;
mod nodes;
mod pools;

pub use credentials::*;
pub use group::*;
pub use health::*;
pub use instances::*;
pub use nodes::*;
pub use pools::*;
