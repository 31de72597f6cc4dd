use rstest::rstest;

use super::*;

const CONTEXTS: &str = "contexts:
  prod: {server: 'https://p1:1,https://p2:1', token_env: PROD, ca_file: prod.pem}
  test: {server: 'https://t:1', token_env: TEST}
  open: {server: 'localhost:1'}
  nowhere: {}
";
/// The variables of a shell that has sourced the `client.env` of a group.
const SHELL: &str =
    "NAVARCH_SERVER=https://p1:1 NAVARCH_AUTH_TOKEN=shell NAVARCH_CA_FILE=shell.pem";

/// Returns the server, token and CA file of a command, or its error.
fn select(top: &str, environment: &str, flags: &str) -> String {
    let value = |words: &str, name: &str| {
        let mut pairs = words.split(' ').filter_map(|word| word.split_once('='));
        pairs.find(|(key, _)| *key == name).map(|(_, value)| value.to_owned())
    };
    let variable = |name: &str| value(&format!("{environment} PROD=prod TEST=test"), name);
    let flags = GlobalArguments {
        server: value(flags, "--server"),
        context: value(flags, "--context"),
        ..GlobalArguments::default()
    };
    let file = ContextFile::parse(&format!("{top}\n{CONTEXTS}")).unwrap();
    match Target::select(&flags, &file, &variable) {
        Ok(target) => {
            let token = target.token(&variable).unwrap().unwrap_or("-".to_owned());
            let ca_file = target.ca_file(&variable).unwrap_or("-".into());
            format!("{} {token} {}", target.server, ca_file.display())
        }
        Err(failure) => failure.to_string(),
    }
}

#[rstest]
#[case::shell_alone("", SHELL, "", "https://p1:1 shell shell.pem")]
#[case::flag_overrides_variables("", SHELL, "--context=test", "https://t:1 test -")]
#[case::context_without_token("", SHELL, "--context=open", "localhost:1 - -")]
#[case::own_token_first("", SHELL, "--context=prod", "https://p1:1,https://p2:1 prod prod.pem")]
#[case::another_replica("", SHELL, "--server=p3:1", "p3:1 shell shell.pem")]
#[case::known_other_group("", SHELL, "--server=https://t:1", "https://t:1 - -")]
#[case::token_of_no_group("", "NAVARCH_AUTH_TOKEN=x", "--context=open", "localhost:1 x -")]
#[case::token_of_current_context(
    "current_context: prod",
    "NAVARCH_AUTH_TOKEN=x",
    "--context=open",
    "localhost:1 - -"
)]
#[case::switched_context("current_context: test", "NAVARCH_AUTH_TOKEN=x", "", "https://t:1 test -")]
#[case::context_variable("", "NAVARCH_CONTEXT=test NAVARCH_AUTH_TOKEN=x", "", "https://t:1 test -")]
#[case::variable_names_another_group("current_context: test", "NAVARCH_SERVER=o:1", "", "o:1 - -")]
#[case::flag_names_another_group("current_context: test", "", "--server=o:1", "o:1 - -")]
#[case::one_of_its_replicas("current_context: prod", "", "--server=p2:1", "p2:1 prod prod.pem")]
#[case::both_flags("", SHELL, "--context=test --server=t2:1", "t2:1 test -")]
#[case::top_level_group("server: p1:1\ntoken_env: PROD", "", "--context=open", "localhost:1 - -")]
#[case::top_level_token("token_env: PROD", "", "--context=open", "localhost:1 prod -")]
#[case::no_server("", SHELL, "--context=nowhere", "context nowhere has no server")]
#[case::two_variables(
    "",
    "NAVARCH_CONTEXT=test NAVARCH_SERVER=p1:1",
    "",
    "NAVARCH_CONTEXT selects"
)]
fn command_calls_the_group_that_it_names_with_only_that_groups_token(
    #[case] top: &str,
    #[case] environment: &str,
    #[case] flags: &str,
    #[case] expected: &str,
) {
    let selected = select(top, environment, flags);
    assert!(selected.starts_with(expected), "{selected}");
}
