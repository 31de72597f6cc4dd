//! Rejection messages and reasons whose wording depends on the feature level.
//!
//! The state machine stores these texts, so all replicas must produce the same bytes. Each text is
//! a function with the same signature in `current` and in `released`.

/// Defines one function for each text.
///
/// `name => "text";` returns a `&'static str`. `name(a, b) => "{a} {}", b;` formats a `String`.
macro_rules! texts {
    (@function $name:ident => $text:literal) => {
        #[doc = concat!("```text\n", $text, "\n```")]
        pub fn $name() -> &'static str {
            $text
        }
    };
    (@function $name:ident($($parameter:ident),*) => $text:literal $(, $value:ident)*) => {
        #[doc = concat!("```text\n", $text, "\n```")]
        pub fn $name($($parameter: impl std::fmt::Display + std::fmt::Debug),*) -> String {
            format!($text $(, $value)*)
        }
    };
    ($($name:ident $(($($parameter:ident),*))? => $text:literal $(, $value:ident)*;)*) => {
        $(texts!(@function $name $(($($parameter),*))? => $text $(, $value)*);)*
    };
}

pub mod current;
pub mod limits;
pub mod released;

/// The first feature level that uses the texts in `current`.
pub const CURRENT_SINCE_LEVEL: u32 = 2;

/// Returns a text in the wording of a feature level: `wording!(level, spare_activated(..))`.
#[macro_export]
macro_rules! wording {
    ($level:expr, $text:ident($($value:expr),* $(,)?)) => {
        if $level >= $crate::CURRENT_SINCE_LEVEL {
            $crate::current::$text($($value),*)
        } else {
            $crate::released::$text($($value),*)
        }
    };
}
