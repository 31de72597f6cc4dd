//! Rejection messages and reasons whose wording depends on the feature level.
//!
//! The state machine stores these texts, so all replicas must produce the same bytes. Each text is
//! a function with the same signature in `wording` and in `replay::wording`.

/// Defines one function for each text.
///
/// `name => "text";` returns a `&'static str`. `name(a, b) => "{a} {}", b;` formats a `String`.
macro_rules! texts {
    (@function $name:ident => $text:literal) => {
        #[doc = concat!("```text\n", $text, "\n```")]
        pub(crate) fn $name() -> &'static str {
            $text
        }
    };
    (@function $name:ident($($parameter:ident),*) => $text:literal $(, $value:ident)*) => {
        #[doc = concat!("```text\n", $text, "\n```")]
        pub(crate) fn $name($($parameter: impl std::fmt::Display + std::fmt::Debug),*) -> String {
            format!($text $(, $value)*)
        }
    };
    ($($name:ident $(($($parameter:ident),*))? => $text:literal $(, $value:ident)*;)*) => {
        $(texts!(@function $name $(($($parameter),*))? => $text $(, $value)*);)*
    };
}

/// Returns a text in the wording of a feature level: `wording!(level, spare_activated(..))`.
macro_rules! wording {
    ($level:expr, $text:ident($($value:expr),* $(,)?)) => {
        if $level >= $crate::replay::wording::REPLACED_AT_LEVEL {
            $crate::wording::$text($($value),*)
        } else {
            $crate::replay::wording::$text($($value),*)
        }
    };
}

pub(crate) use {texts, wording};
