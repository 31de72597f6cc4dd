use navarch_fuzz::Target;

use super::{CheckOutput::*, *};

const HEADER: &str = "\
#                                              out-of-place                    in-place
#     size     count   type  redop  root    time  algbw  busbw #wrong    time  algbw  busbw #wrong
#      (B) (elements)                       (us) (GB/s) (GB/s)           (us) (GB/s) (GB/s)
";
const SMALL: &str =
    "   1000000    250000  float  sum  -1   100.0  10.00  18.75  0  99.0  10.10  18.94  0\n";
const LARGE: &str =
    "8000000000 2000000000  float  sum  -1  40000  200.00  375.00  0  41000  195.12  365.85  0\n";
const END: &str = "# Out of bounds values : 0 OK\n# Avg bus bandwidth    : 194.6 \n#\n";
const LOG: &str = "7f3a9c:41:58 [2] NCCL INFO Channel 03/0 : 2[2] -> 10[2] [send] via NET/IB/2\n";
const RESULT: CheckOutput =
    Measured { bytes_per_second: 375_000_000_000, size_bytes: 8_000_000_000 };

fn table() -> String {
    [HEADER, SMALL, LARGE, END].concat()
}

/// A sample table header and row for each nccl-tests version and output option.
const LAYOUTS: [(&str, &str); 7] = [
    (
        "size count type redop time algbw busbw error time algbw busbw error",
        "40000 200.00 375.00 N/A 41000 195.12 365.85 N/A",
    ),
    (
        "size count type redop time algbw busbw error time algbw busbw error",
        "sum 40000 200.00 375.00 5e-07 41000 195.12 365.85 5e-07",
    ),
    (
        "size count type time algbw busbw error time algbw busbw error",
        "40000 200.00 375.00 0e+00 41000 195.12 365.85 0e+00",
    ),
    (
        "size count type redop root time algbw busbw #wrong time algbw busbw #wrong",
        "none 0 40000 200.00 375.00 N/A 41000 195.12 365.85 N/A",
    ),
    (
        "size count type redop root time algbw busbw sidebw #wrong time algbw busbw sidebw #wrong",
        "sum -1 40000 200.00 375.00 7.50 0 41000 195.12 365.85 7.25 0",
    ),
    (
        "size count type redop root time algbw busbw #wrong time algbw busbw #wrong timestamp",
        "sum -1 40000.0 200.00 375.00 0 41000.0 195.12 365.85 0 2026-03-04 05:06:07",
    ),
    (
        "size count type redop root time algbw busbw #wrong i_min i_max i_p99 i_cv% \
         time algbw busbw #wrong i_min i_max i_p99 i_cv%",
        "sum -1 40000 200.00 375.00 0 39000 42000 41900 1.50 \
         41000 195.12 365.85 0 40000 43000 42900 1.75",
    ),
];

#[track_caller]
fn assert_incomplete(output: &str, reason: &str) {
    let result = parse(output);
    assert!(matches!(&result, Incomplete(text) if text.contains(reason)), "{result:?}: {output}");
}

#[test]
fn bandwidth_is_read_from_the_nccl_tests_row_with_the_largest_message_size() {
    assert_eq!(parse(&table()), RESULT);
    assert_eq!(parse(&[HEADER, LARGE, SMALL, END].concat()), RESULT);
    assert_eq!(parse(&table().replace('\n', "\r\n")), RESULT);
}

#[test]
fn every_nccl_tests_table_layout_is_parsed_with_and_without_its_header() {
    for (header, row) in LAYOUTS {
        let rest = format!("8000000000 2000000000 float {row}\n{END}");
        assert_eq!(parse(&format!("# {header}\n{rest}")), RESULT, "{header}");
        assert_eq!(parse(&format!("{LOG}[...]\n{rest}")), RESULT, "without {header}");
    }
    let in_milliseconds = "# bytes N type op time algbw busbw res time algbw busbw res\n\
        8000000000 2000000000 float sum 40.000 200.00 375.00 2e-07 41.000 195.12 365.85 2e-07\n \
        Out of bounds values : 0 OK\n";
    assert_eq!(parse(in_milliseconds), RESULT);
    assert_eq!(parse(&table().replace(" time", " cputime").replace("40000", "12.5")), RESULT);
}

#[test]
fn log_lines_mixed_into_an_nccl_tests_table_are_ignored() {
    let warning = "\n7f3a9c:41:58 [2] transport/net_ib.cc:100 NCCL WARN retry 3 7 12\n";
    for log in [LOG, warning, "NCCL version 2.20.1+cuda12.3\n"] {
        let row = format!(
            "8000000000 2000000000 float sum -1{log}{LOG} 40000 200.00 375.00 0{log} \
             41000 195.12 365.85 0{log}"
        );
        for header in [HEADER, ""] {
            assert_eq!(parse(&[header, LOG, SMALL, LOG, &row, LOG, END].concat()), RESULT, "{row}");
        }
    }
}

#[test]
fn line_prefixes_from_mpirun_and_srun_are_ignored() {
    for label in ["[1,0]<stdout>:", "[job-a-7@1,0]<stdout>: ", " 0: ", "[0] ", "gpu-1: 0: "] {
        for output in [table(), r#"{"busbw": 375, "size": 8000000000}"#.to_owned()] {
            let labeled: String = output.lines().map(|line| [label, line, "\n"].concat()).collect();
            assert_eq!(parse(&labeled), RESULT, "{labeled}");
        }
    }
    assert_eq!(parse(&table().replace("-1  40000", "-1[1,0]<stdout>:  40000")), RESULT);
}

#[test]
fn nccl_tests_table_without_its_closing_line_or_measurements_is_reported_as_incomplete() {
    for output in [HEADER.to_owned(), [HEADER, LARGE].concat(), [SMALL, LARGE].concat()] {
        assert_incomplete(&output, "closing line");
        assert_incomplete(&[&table(), output.as_str()].concat(), "closing line");
    }
    assert_incomplete(&[HEADER, LARGE, "# Out of bounds values : 1"].concat(), "closing line");
    assert_incomplete(&[HEADER, END].concat(), "no rows");
    let unmeasured = "8000000000 2000000000 float sum -1\n";
    assert_incomplete(&[HEADER, SMALL, unmeasured, END].concat(), "largest message size");
}

#[test]
fn truncated_check_output_is_incomplete_if_the_last_nccl_tests_row_may_be_missing() {
    assert_eq!(parse(&[HEADER, SMALL, "[...]\n", &LOG[9..], LARGE, END].concat()), RESULT);
    assert_eq!(parse(&[&table(), "[...]\n", LOG].concat()), RESULT);
    assert_incomplete(&[HEADER, SMALL, "[...]\n", LOG, END].concat(), "NCCL_DEBUG");
    let cut = "589934592 2147483648 float sum -1 45000 190.89 357.91 0 45100 190.46 357.12 0\n";
    assert_incomplete(&[HEADER, SMALL, "[...]\n", cut, END].concat(), "NCCL_DEBUG");
}

#[test]
fn check_output_with_zero_bandwidth_is_reported_as_incomplete() {
    assert_incomplete(&table().replace("375.00", "0.00"), "one GPU");
    assert_incomplete(r#"{"busbw": 0, "wrong": 0}"#, "one GPU");
}

#[test]
fn check_output_that_reports_data_corruption_fails_even_if_it_includes_a_bandwidth() {
    let wrong = |text: &str| Wrong(format!("the check found {text}"));
    let in_place = [HEADER, &SMALL.replace("18.94  0", "18.94  1.5e+06")].concat();
    assert_eq!(parse(&in_place), wrong("1500000 wrong values"));
    assert_eq!(parse(&[in_place, table()].concat()), wrong("1500000 wrong values"));
    let failed = table().replace("0 OK", "2 FAILED") + r#"{"busbw": 1}"#;
    assert_eq!(parse(&failed), wrong("values that are out of bounds"));
    assert_eq!(parse("{\"wrong\": 1}\n{\"busbw\": 9}"), wrong("1 wrong value"));
    assert_eq!(parse(r#"{"busbw": 9, "wrong": true}"#), wrong("wrong values"));
}

#[test]
fn bandwidth_is_read_from_the_last_json_result_line_in_the_check_output() {
    let output = table()
        + "{\"busbw\": 1}\n{\"busbw\": 0.0025, \"wrong\": 0}\r\n{\"level\": \"info\"}\nclosing\n";
    assert_eq!(parse(&output), Measured { bytes_per_second: 2_500_000, size_bytes: 0 });
}

#[test]
fn invalid_json_result_line_in_check_output_is_reported_with_the_reason() {
    for (line, reason) in [
        (r#"{"busbw": NaN}"#, "not valid JSON"),
        (r#"{"busbw": "12"}"#, "`busbw`"),
        (r#"{"busbw": -1}"#, "`busbw`"),
        (r#"{"wrong": 0}"#, "`busbw`"),
        (r#"{"busbw": 375000000000}"#, "too large"),
        (r#"{"busbw": 1, "wrong": "no"}"#, "`wrong`"),
        (r#"{"busbw": 1, "size": "8G"}"#, "`size`"),
    ] {
        assert_incomplete(line, reason);
    }
}

#[test]
fn check_output_without_an_nccl_tests_table_or_a_json_result_line_yields_no_measurement() {
    for output in ["", LOG, "[...]\n", "{\"ok\": true}", "12 34 packets were sent\n1 2 3\n"] {
        assert_eq!(parse(output), Nothing, "{output}");
    }
}

#[test]
fn fuzz_check_output_is_parsed_without_panic() {
    const DICTIONARY: [&str; 10] =
        ["\n[...]\n", "<stdout>:", " time ", " busbw ", " 0 ", "1e999", "N/A", "\u{e4}", LOG, END];
    let json = r#"{"busbw": 1.5, "wrong": 0, "size": 1024}"#;
    let mut target = Target::text("check-output", &DICTIONARY).seed(table()).seed(json.to_owned());
    for (header, row) in LAYOUTS {
        target = target.seed(format!("# {header}\n8000000000 2000000000 float {row}\n{END}"));
    }
    target.check(|bytes| match parse(&String::from_utf8_lossy(bytes)) {
        Measured { bytes_per_second, .. } => assert!(bytes_per_second > 0),
        Wrong(text) | Incomplete(text) => assert!(text.len() < 100, "{text}"),
        Nothing => {}
    });
}
