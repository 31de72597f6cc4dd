//! The texts of feature level 2 and higher. They can change only until level 2 is released.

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
