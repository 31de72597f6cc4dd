//! Makes every command accept names and keywords as people type or paste them.

use std::{any::TypeId, ffi::OsStr};

use clap::{
    Arg, Command,
    builder::{PossibleValue, PossibleValuesParser, TypedValueParser, ValueParser},
};
use navarch_util::{excerpt, typed};

/// The arguments that are used as given: free text, and the names of nodes, which may contain any
/// character and are cleaned only if no node has the exact name.
const VERBATIM: [&str; 7] = ["reason", "note", "ticket", "events", "node", "node_id", "node_ids"];
/// The arguments whose values Navarch always spells in lowercase.
const LOWERCASE: [&str; 4] = ["incident_id", "operation_id", "rollout_id", "kind"];

/// Gives every plain argument of `command` and its subcommands a forgiving parser.
pub(crate) fn forgiving(command: Command) -> Command {
    command.mut_args(forgiving_argument).mut_subcommands(|inner| match inner.get_name() {
        // An agent's flags decide what its node and pool are called, which an upgrade must not change.
        "agent" => inner,
        _ => forgiving(inner),
    })
}

fn forgiving_argument(argument: Arg) -> Arg {
    let (id, parser) = (argument.get_id().as_str(), argument.get_value_parser());
    let choices: Vec<_> = parser.possible_values().into_iter().flatten().collect();
    if !argument.get_action().takes_values() {
        return argument;
    }
    if !choices.is_empty() {
        return match parser.type_id() == TypeId::of::<String>() {
            true => argument.value_parser(Keyword(PossibleValuesParser::new(choices))),
            false => argument.ignore_case(true),
        };
    }
    // clap offers no other way to distinguish its parser for strings from a function that returns one.
    if VERBATIM.contains(&id) || format!("{parser:?}") != format!("{:?}", ValueParser::string()) {
        return argument;
    }
    let is_keyword = LOWERCASE.contains(&id);
    argument.value_parser(move |text: &str| match typed::name(text) {
        // An empty value often means "all", which a stray character must not select.
        "" => Ok::<_, !>(text.to_owned()),
        name if is_keyword => Ok(typed::keyword(name)),
        name => Ok(name.to_owned()),
    })
}

/// Parses one of a fixed set of words, and returns it as Navarch spells it.
#[derive(Clone)]
struct Keyword(PossibleValuesParser);

impl TypedValueParser for Keyword {
    type Value = String;

    fn parse_ref(
        &self,
        command: &Command,
        argument: Option<&Arg>,
        value: &OsStr,
    ) -> Result<String, clap::Error> {
        let word = typed::keyword(&value.to_string_lossy());
        let mut choices = self.possible_values().into_iter().flatten();
        match choices.find(|choice| typed::keyword(choice.get_name()) == word) {
            Some(choice) => Ok(choice.get_name().to_owned()),
            None => self.0.parse_ref(command, argument, value),
        }
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        self.0.possible_values()
    }
}

/// Parses a percentage, with or without its sign.
pub(crate) fn percent(text: &str) -> Result<f64, String> {
    typed::percentage(text).0.parse().map_err(|_| {
        format!("`{}` is not a percentage; write one such as 80 or 99.9%", excerpt(text))
    })
}

/// Parses the name of a fault. `79`, `XID 79` and `xid79` all mean `xid-79`.
#[allow(clippy::unnecessary_wraps, reason = "clap's parsers return a result")]
pub(crate) fn fault(text: &str) -> Result<String, String> {
    let word = typed::keyword(text);
    let code = word.trim_prefix("xid").trim_start_matches(['-', ':']);
    Ok(code
        .parse::<u32>()
        .map_or_else(|_| typed::name(text).to_owned(), |code| format!("xid-{code}")))
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use crate::arguments::{Arguments, parse};

    fn read(line: &str) -> Result<String, clap::Error> {
        let words: Vec<_> =
            ["navarch"].into_iter().chain(line.split('|')).map(OsString::from).collect();
        let arguments: Arguments = clap::FromArgMatches::from_arg_matches(&parse(&words)?)?;
        Ok(format!("{arguments:?}"))
    }

    #[test]
    fn values_as_people_type_them_read_like_clean_ones() {
        for (typed, clean) in [
            (
                "list|--pool|\u{feff}training\r|--state|Active, OUT_OF_SERVICE",
                "list|--pool|training|--state|active,out-of-service",
            ),
            ("pool|get|training\u{a0}|-o|JSON", "pool|get|training|-o|json"),
            ("incident|get|INC-7\r", "incident|get|inc-7"),
            (
                "incident|list|--fault|XID 79|--since|2 days ago",
                "incident|list|--fault|xid-79|--since|48h",
            ),
            (
                "reliability|--target|99.9 %|--by|Pool|--until|now",
                "reliability|--target|99.9|--by|pool|--until|0s",
            ),
            ("pool|report|a|--utilization|80%", "pool|report|a|--utilization|80"),
            (
                "events|--kind|NODE_LOST|--since|2026-12-01",
                "events|--kind|node-lost|--since|2026-12-01T00:00:00Z",
            ),
            ("breaker|reset|Pool|a|--reason|x", "breaker|reset|pool|a|--reason|x"),
            (
                "rollout|start|--pool|a|--action|Reset_GPU",
                "rollout|start|--pool|a|--action|reset-gpu",
            ),
        ] {
            assert_eq!(read(typed).unwrap(), read(clean).unwrap());
        }
    }

    #[test]
    fn free_text_and_validated_values_keep_their_parsers() {
        assert!(read("pause|--reason| Fan ").unwrap().contains("\" Fan \""));
        assert_ne!(read("cordon|--pool|\r").unwrap(), read("cordon|--pool|").unwrap());
        for line in ["node|repair|n|--max-unavailable|x", "list|--state|sleepy"] {
            assert!(read(line).is_err(), "{line}");
        }
    }
}
