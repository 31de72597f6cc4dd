use serde_json::{Value, json};

use super::redactor::Redactor;

fn redacted(mut value: Value) -> Value {
    let mut redactor = Redactor::new(|word: &str| word == "i-0abc12def345");
    let configuration = json!({
        "headers": {"x-team": "walrus"},
        "url": "https://ann:otter@example.com/drain/little-green-door",
        "user_data": "join the pool with correcthorsebattery",
    });
    redactor.learn("", &configuration);
    redactor.redact("", &mut value);
    value
}

#[test]
fn secrets_are_removed_from_messages() {
    for (text, expected) in [
        ("bad key walrus, otter or walrus", "bad key [hidden 1], [hidden 2] or [hidden 1]"),
        ("no /little-green-door for correcthorsebattery", "no /[hidden 1] for [hidden 2]"),
        ("at https://bob:seal@host:1/a?b=c failed", "at https://host:1/[hidden] failed"),
        ("http://bob:se/al@host", "http:///[hidden]"),
        ("run failed: exit status: 1: wrong word seal", "run failed: exit status: 1: [hidden]"),
        ("Authorization: Bearer seal", "Authorization: [hidden] [hidden]"),
        ("--password seal api-key=seal", "--password [hidden] api-key=[hidden]"),
        ("nvt_3f9a1c0b7e hunter2 zXcVbNmAs", "[hidden 1] [hidden 2] [hidden 3]"),
    ] {
        assert_eq!(redacted(text.into()), expected);
    }
}

#[test]
fn ordinary_messages_stay_readable() {
    for text in [
        "the drain of node i-0abc12def345 (h100-8x) in the pool ends in 1h30m; see op-17",
        "XID 79: GPU has fallen off the bus at 2027-01-02T03:04:05.678Z",
        "NODE_STATUS_ACTIVE on http://10.0.0.1:50051, release 0.3.0",
    ] {
        assert_eq!(redacted(text.into()), text);
    }
}

#[test]
fn private_fields_and_changed_values_are_hidden_even_if_they_are_plain_words() {
    let with = |secret: &str, reason: &str| {
        json!({
            "labels": {"a": secret, "navarch.agent": "0.3.0"},
            "headers": {"kind": secret},
            "setup_commands": [secret],
            "options": {"tags.a": secret, "password": secret, "token_env": "CLOUD"},
            "event": {"kind": "fleet-spec-applied", "reason": reason},
        })
    };
    let given = with("seal", "pools.a.labels.b: seal -> otter");
    assert_eq!(redacted(given), with("[hidden]", "pools.a.labels.b"));
}
