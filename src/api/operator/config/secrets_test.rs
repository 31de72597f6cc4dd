use super::*;

/// A configuration with a secret in each place that can have one.
const FLEET: &str = r##"
server:
  scheduler:
    type: webhook
    webhook:
      cordon_url: https://a.example/SECRET
      uncordon_url: https://a.example/?key=SECRET
      drain_url: https://me:SECRET@a.example
      drain_status_url: https://a.example/SECRET/status
      health_url: https://a.example/SECRET/health
      headers: {x-site: SECRET}
  notifications: {url: "https://b.example/T0/SECRET", template: '{"routing_key": "SECRET"}'}
providers:
  racks:
    type: static
    wipe_command: wipe --password SECRET
    hosts:
      - {address: h1, instance_type: t, bmc_url: "https://c.example/?k=SECRET", bmc_user: u, bmc_password_env: P}
  cloud: {type: fake}
pools:
  a:
    provider: cloud
    instance_type: t
    max_nodes: 1
    agent_package: https://d.example/navarch.deb?signature=SECRET
    join_script_text: "#!/bin/sh\njoin SECRET\n"
    setup_commands: [echo SECRET]
    ssh_private_key_path: /key
  b:
    scheduler: {type: webhook, webhook: {drain_url: "https://e.example/SECRET"}}
    external: {replace: webhook, replace_webhook: {url: "https://f.example/SECRET"}}
"##;

fn parse(text: &str) -> FleetSpec {
    navarch_config::parse_fleet(text, "").unwrap_or_else(|error| panic!("{error}\n{text}"))
}

fn fleet(secret: &str) -> FleetSpec {
    parse(&FLEET.replace("SECRET", secret))
}

#[test]
fn export_for_an_operator_has_no_secret_and_applying_it_keeps_them_all() {
    let stored = fleet("s3cret");
    let mut shown = stored.clone();
    hide_all(&mut shown);
    let text = navarch_config::export(&shown).write();
    assert!(!text.contains("s3cret"), "{text}");
    let mut applied = parse(&text);
    restore(&stored, &mut applied).unwrap();
    assert_eq!(applied, stored);

    let mut moved = parse(&text.replace("b.example", "elsewhere.example"));
    let refusal = restore(&stored, &mut moved).unwrap_err();
    assert!(refusal.message().contains("server.notifications.url"), "{refusal}");
}

#[test]
fn diff_names_each_changed_secret_without_showing_it() {
    let (old, new) = (fleet("s3cret-old"), fleet("s3cret-new"));
    let changed = navarch_config::diff(&old, &new);
    assert!(changed.len() >= 15, "{changed:#?}");
    let bare = parse(
        "providers: {cloud: {type: fake}}\npools: {a: {provider: cloud, instance_type: t, max_nodes: 1}}",
    );
    let lines = [changed, navarch_config::diff(&bare, &new), navarch_config::diff(&old, &bare)];
    assert!(!lines.concat().concat().contains("s3cret"), "{lines:#?}");
}

#[test]
fn new_literal_secret_is_refused_and_a_stored_one_passes() {
    let with = |headers: &str| {
        parse(&format!("server: {{notifications: {{url: 'https://a', headers: {{{headers}}}}}}}"))
    };
    for header in ["Authorization: Bearer s3cret", "x-api-key: s3cret", "Cookie: s3cret"] {
        let message = check_literals(with(""), with(header)).unwrap_err();
        assert!(message.contains("${VARIABLE}") && !message.contains("s3cret"), "{message}");
        assert_eq!(check_literals(with(header), with(header)), Ok(()));
    }
    assert_eq!(check_literals(with(""), with("Authorization: 'Bearer ${T}', x-site: a")), Ok(()));
    let provider = parse("providers: {c: {type: http, url: 'https://me:s3cret@a'}}");
    assert!(check_literals(with(""), provider).unwrap_err().contains("providers.c.url"));
}
