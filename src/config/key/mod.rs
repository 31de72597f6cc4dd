//! Declarations of configuration keys.
//!
//! A key is declared once, in the `keys!` table of its block. The list of valid keys, the parser,
//! the default, the diff, the export, the JSON Schema and the reference page follow from that.

pub(crate) mod block;
pub(crate) mod declaration;
pub(crate) mod field;
pub(crate) mod leaves;
pub(crate) mod types;
