//! The messages that the state machine stores from feature level 2 on. They must not change once
//! level 2 is released, because all replicas must store the same bytes.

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
