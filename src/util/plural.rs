use std::fmt::Display;

/// Returns `one` if `count` is 1, and otherwise `many`.
pub fn plural<'a>(count: impl TryInto<u8>, one: &'a str, many: &'a str) -> &'a str {
    if count.try_into().is_ok_and(|count| count == 1) { one } else { many }
}

/// Formats a count with a regular noun, such as `1 node` or `3 nodes`.
pub fn counted(count: impl TryInto<u8> + Display + Copy, noun: &str) -> String {
    format!("{count} {noun}{}", plural(count, "", "s"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_count_of_one_is_singular() {
        assert_eq!(
            [0, 1, 2, 257].map(|n| counted(n, "node")),
            ["0 nodes", "1 node", "2 nodes", "257 nodes"]
        );
        assert_eq!([1_usize, 3].map(|count| plural(count, "is", "are")), ["is", "are"]);
    }
}
