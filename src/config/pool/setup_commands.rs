//! Templates in setup commands. For example, `{{.NodeID}}` expands to the ID that the machine's
//! agent registers with.

use std::borrow::Cow;

use navarch_util::excerpt;

use crate::syntax::{document::Value, nearest::nearest, section::Section};

/// Variables that setup commands may use, written as `{{.NodeID}}`.
pub(crate) const VARIABLES: [&str; 6] =
    ["ControlPlane", "Pool", "NodeID", "Provider", "Region", "InstanceType"];

/// A template syntax error and the byte offset at which it starts.
#[derive(Debug, PartialEq, Eq)]
pub struct TemplateError {
    at: usize,
    pub message: String,
}

/// A literal or variable segment of a template.
#[derive(Debug, PartialEq, Eq)]
enum Part<'a> {
    Text(Cow<'a, str>),
    Variable(&'static str),
}

/// Renders `template` as a shell command. `value` supplies each variable, and the result is
/// shell-quoted if necessary.
pub fn render(template: &str, value: impl Fn(&str) -> String) -> Result<String, TemplateError> {
    let parts = parts(template)?;
    let text = |part| match part {
        Part::Text(text) => text,
        Part::Variable(name) => Cow::Owned(quoted(&value(name))),
    };
    Ok(parts.into_iter().map(text).collect())
}

/// Quotes `text` as a single POSIX shell word.
pub fn quoted(text: &str) -> String {
    let plain = |letter: char| letter.is_ascii_alphanumeric() || "_@%+=:,./-".contains(letter);
    if !text.is_empty() && text.chars().all(plain) {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r#"'"'"'"#))
}

fn parts(template: &str) -> Result<Vec<Part<'_>>, TemplateError> {
    let (mut parts, mut at, mut trims) = (Vec::new(), 0, false);
    loop {
        let rest = &template[at..];
        let Some(opening) = rest.find("{{") else {
            let text = if trims { rest.trim_start() } else { rest };
            parts.push(Part::Text(text.into()));
            return Ok(parts);
        };
        let mut before = &rest[..opening];
        if trims {
            before = before.trim_start();
        }
        let begin = at + opening;
        let mut action = &template[begin + 2..];
        // As in Go templates, `{{- ` trims the preceding whitespace and ` -}}` trims the following
        // whitespace.
        if action.starts_with('-') && action[1..].starts_with(char::is_whitespace) {
            before = before.trim_end();
            action = &action[1..];
        }
        parts.push(Part::Text(before.into()));
        let fail = |message| TemplateError { at: begin, message };
        let (part, left) = read_action(action.trim_start()).map_err(fail)?;
        parts.extend(part);
        let left = left.trim_start();
        trims = left.starts_with("-}}");
        let Some(left) = left.trim_prefix('-').strip_prefix("}}") else {
            return Err(fail(unknown_action()));
        };
        at = template.len() - left.len();
    }
}

/// Parses the action after `{{`, and returns it with the remaining text.
fn read_action(action: &str) -> Result<(Option<Part<'_>>, &str), String> {
    if let Some(comment) = action.strip_prefix("/*") {
        let (_, left) = comment.split_once("*/").ok_or("unterminated comment")?;
        return Ok((None, left));
    }
    for quote in ['"', '`'] {
        if let Some(text) = action.strip_prefix(quote) {
            let (text, left) = text.split_once(quote).ok_or("unterminated string")?;
            return Ok((Some(Part::Text(text.into())), left));
        }
    }
    let Some(field) = action.strip_prefix('.') else { return Err(unknown_action()) };
    let end = field.find(|letter: char| !letter.is_alphanumeric() && letter != '_');
    let (name, left) = field.split_at(end.unwrap_or(field.len()));
    match VARIABLES.iter().find(|known| **known == name) {
        Some(known) => Ok((Some(Part::Variable(known)), left)),
        None => Err(unknown_variable(name)),
    }
}

fn unknown_action() -> String {
    "between `{{` and `}}` only a variable such as `.NodeID` is allowed; for literal braces \
     write `{{\"{{\"}}`"
        .to_owned()
}

fn unknown_variable(name: &str) -> String {
    let lower = VARIABLES.map(str::to_lowercase);
    let near = nearest(name, &lower.each_ref().map(String::as_str));
    let near = near.and_then(|near| VARIABLES.iter().find(|known| known.to_lowercase() == near));
    let hint = match near {
        Some(known) => format!("did you mean `{{{{.{known}}}}}`?"),
        None => format!("valid variables: {}", VARIABLES.join(", ")),
    };
    format!("there is no variable `{{{{.{}}}}}`; {hint}", excerpt(name))
}

/// Validates the templates in the list under `key`, and reports each error on its line.
pub(crate) fn check(section: &Section<'_>, key: &str) {
    for (path, node) in section.items(key) {
        let Value::Scalar { text, .. } = &node.value else { continue };
        let Err(error) = parts(text) else { continue };
        // Offsets in the parsed string differ from those in the YAML source. If the error is at the
        // string's nth `{{`, report the position of the source's nth `{{`.
        let number = text[..error.at].matches("{{").count();
        let written = section.report.slice(&node.span);
        let at = written.match_indices("{{").nth(number).map_or(0, |(at, _)| at);
        let begin = node.span.start + at;
        section.report.problem(&path, begin..node.span.end.max(begin), error.message);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rendered(template: &str) -> Result<String, String> {
        let value = |name: &str| match name {
            "ControlPlane" => "http://localhost:50051".to_owned(),
            "NodeID" => "m-1; rm -rf 'x'".to_owned(),
            "Region" => String::new(),
            other => other.to_lowercase(),
        };
        render(template, value).map_err(|error| format!("{}: {}", error.at, error.message))
    }

    #[test]
    fn setup_commands_render_like_go_templates_with_shell_quoting() {
        for (template, command) in [
            ("echo hello", "echo hello"),
            ("curl {{.ControlPlane}}/health", "curl http://localhost:50051/health"),
            ("a -pool {{ .Pool }} {{.Provider}}", "a -pool pool provider"),
            ("{{.NodeID}} {{.Region}}", r#"'m-1; rm -rf '"'"'x'"'"'' ''"#),
            ("a  {{- .InstanceType -}}  b", "ainstancetypeb"),
            (r#"f '{{"{{"}}.Names}}'{{/* all */}}"#, "f '{{.Names}}'"),
            ("{{`{{.ID}}`}} }}", "{{.ID}} }}"),
        ] {
            assert_eq!(rendered(template), Ok(command.to_owned()), "{template}");
        }
    }

    #[test]
    fn unknown_template_variables_and_actions_are_rejected() {
        for (template, message) in [
            ("a {{.NodeId}}", "2: there is no variable `{{.NodeId}}`; did you mean `{{.NodeID}}`?"),
            (
                "{{.Cluster}}",
                "0: there is no variable `{{.Cluster}}`; valid variables: ControlPlane,",
            ),
            ("{{if .Pool}}x{{end}}", "0: between `{{` and `}}` only a variable"),
            ("é {{.Pool", "3: between `{{`"),
            ("{{.Pool | printf}}", "0: between `{{`"),
            ("{{", "0: between `{{`"),
            ("{{\"", "0: unterminated string"),
        ] {
            let refused = rendered(template).unwrap_err();
            assert!(refused.starts_with(message), "{template}: {refused}");
        }
    }
}
