//! Pure functions for text and delays, which every crate may use.
//!
//! | module | contents |
//! |---|---|
//! | `printable` | outside text, made safe for where it goes |
//! | `typed` | names, lists and percentages as people type or paste them |
//! | `truncation` | the start of a long text |
//! | `plural` | counts with their nouns |
//! | `doubling` | delays that double after each failure |
//!
//! Apply calls [`truncated`], [`counted`], [`plural`] and [`doubled_ms`], so their results must never
//! change.

mod doubling;
mod plural;
mod printable;
mod truncation;
pub mod typed;

pub use self::{
    doubling::{doubled, doubled_ms},
    plural::{counted, plural},
    printable::{escape_unprintable, is_invisible, is_unprintable, one_line},
    truncation::{abridged, excerpt, shortened, truncate, truncated},
};
