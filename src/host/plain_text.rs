/// Returns text as an editor on Linux would have saved it: every line ends with LF instead of CRLF
/// or CR, and none starts with a byte order mark. Concatenated files can have several such marks.
pub fn plain_text(text: &str) -> String {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    text.split_inclusive('\n').map(|line| line.trim_start_matches('\u{feff}')).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_line_end_becomes_one_line_feed_and_byte_order_marks_are_removed() {
        assert_eq!(plain_text("\u{feff}a\r\nb\r\rc\n\u{feff}d"), "a\nb\n\nc\nd");
    }
}
