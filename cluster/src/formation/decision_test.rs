use super::*;

fn list(names: &[&str]) -> Vec<InitialReplica> {
    names
        .iter()
        .map(|name| InitialReplica { name: (*name).to_owned(), address: format!("{name}:7000") })
        .collect()
}

fn own<'a>(name: &'a str, initial_replicas: &'a [InitialReplica]) -> LocalReplica<'a> {
    LocalReplica {
        name,
        address: "own:7000",
        public_address: "own:5000",
        store_id: "own-store",
        bootstrap: false,
        restored_at: "",
        initial_replicas,
    }
}

fn hello(name: &str) -> peer::HelloResponse {
    peer::HelloResponse {
        identity: Some(peer::PeerIdentity {
            store_id: format!("store-{name}"),
            ..peer::PeerIdentity::default()
        }),
        name: name.to_owned(),
        initial_replicas: vec!["a".to_owned(), "b".to_owned(), "c".to_owned()],
        ..peer::HelloResponse::default()
    }
}

fn formed(name: &str) -> peer::HelloResponse {
    let mut hello = hello(name);
    hello.formed = true;
    if let Some(identity) = &mut hello.identity {
        identity.cluster_id = "group".to_owned();
    }
    hello
}

fn answers(hellos: &[(&str, Option<peer::HelloResponse>)]) -> Vec<Answer> {
    hellos
        .iter()
        .map(|(name, hello)| Answer {
            replica: list(&[name]).remove(0),
            answer: hello.clone().ok_or_else(|| "connection refused".to_owned()),
        })
        .collect()
}

fn changed(name: &str, change: fn(&mut peer::HelloResponse)) -> Option<peer::HelloResponse> {
    let mut changed = hello(name);
    change(&mut changed);
    Some(changed)
}

fn kind(decision: &Decision) -> &'static str {
    match decision {
        Decision::Form(_) => "form",
        Decision::Join(_) => "join",
        Decision::Wait(_) => "wait",
        Decision::Refuse(_) => "refuse",
    }
}

#[test]
fn first_replica_by_name_forms_the_raft_group_only_after_all_replicas_respond() {
    let abc = list(&["a", "b", "c"]);
    let (a, b, c) = (|| Some(hello("a")), || Some(hello("b")), || Some(hello("c")));
    let bootstrap = || changed("b", |hello| hello.bootstrap = true);
    let member = || Some(formed("b"));
    let cases = [
        ("all replicas respond", "a", [("b", b()), ("c", c())], "form"),
        ("one replica is unreachable", "a", [("b", b()), ("c", None)], "wait"),
        ("this replica is not first by name", "b", [("a", a()), ("c", c())], "wait"),
        ("the first replica is unreachable", "b", [("a", None), ("c", c())], "wait"),
        ("one replica belongs to a group", "a", [("b", member()), ("c", c())], "wait"),
        ("another replica has bootstrap set", "a", [("b", bootstrap()), ("c", c())], "wait"),
    ];
    for (case, name, others, expected) in cases {
        let decision = decide(&own(name, &abc), &answers(&others));
        assert_eq!(kind(&decision), expected, "{case}: {decision:?}");
        if let Decision::Form(infos) = decision {
            let names: Vec<_> = infos.iter().map(|info| &*info.name).collect();
            assert_eq!(names, ["a", "b", "c"], "{case}");
        }
    }
}

#[test]
fn replicas_with_conflicting_configuration_do_not_form_a_raft_group() {
    let abc = list(&["a", "b", "c"]);
    let c = || Some(hello("c"));
    let other_list = || changed("b", |hello| hello.initial_replicas = vec!["b".to_owned()]);
    let same_store = || changed("b", |answer| answer.identity = hello("c").identity);
    let cases = [
        ("a name does not match its address", [("b", c()), ("c", c())]),
        ("different initial replicas", [("b", other_list()), ("c", c())]),
        ("duplicate store id", [("b", same_store()), ("c", c())]),
    ];
    for (case, others) in cases {
        let decision = decide(&own("a", &abc), &answers(&others));
        assert_eq!(kind(&decision), "refuse", "{case}: {decision:?}");
    }
}

#[test]
fn replica_joins_only_a_raft_group_that_lists_the_id_of_its_data_directory() {
    let abc = list(&["a", "b", "c"]);
    let mut naming = formed("c");
    naming.asker_replica_id = 2;
    let named = answers(&[("a", None), ("c", Some(naming))]);
    let joined = Decision::Join(GroupIdentity { cluster_id: "group".to_owned(), replica_id: 2 });
    assert_eq!(decide(&own("b", &abc), &named), joined);

    let mut lost = formed("c");
    lost.asker_name_taken_by = 2;
    let decision = decide(&own("b", &abc), &answers(&[("a", None), ("c", Some(lost))]));
    let Decision::Refuse(reason) = decision else {
        panic!("a replica that lost its store must not rejoin automatically: {decision:?}");
    };
    assert!(reason.contains("navarch replica remove 2"), "{reason}");
}

/// Setting `bootstrap` by mistake on a replica of a running group must not split the group.
#[test]
fn bootstrap_is_rejected_if_a_raft_group_exists_or_another_replica_is_bootstrapping() {
    let abc = list(&["a", "b", "c"]);
    let bootstrap = LocalReplica { bootstrap: true, ..own("c", &abc) };
    let free = answers(&[("a", Some(hello("a"))), ("b", Some(hello("b")))]);
    assert!(matches!(decide(&bootstrap, &free), Decision::Form(_)));
    let running = answers(&[("a", Some(formed("a"))), ("b", None)]);
    assert!(matches!(decide(&bootstrap, &running), Decision::Refuse(_)));
    let mut rival = hello("a");
    rival.bootstrap = true;
    let rivals = answers(&[("a", Some(rival)), ("b", Some(hello("b")))]);
    assert!(matches!(decide(&bootstrap, &rivals), Decision::Refuse(_)));
    let silent = answers(&[("a", None), ("b", Some(hello("b")))]);
    assert!(matches!(decide(&bootstrap, &silent), Decision::Wait(_)));
}

#[test]
fn replica_with_no_initial_peers_configured_explains_how_to_join_a_raft_group() {
    let decision = decide(&own("d", &[]), &[]);
    let Decision::Wait(message) = decision else { panic!("{decision:?}") };
    assert!(
        message.starts_with("waiting to be added: navarch replica add d own:7000; "),
        "{message}"
    );
    assert!(message.contains("--bootstrap"), "{message}");
}

#[test]
fn emptied_replicas_of_a_restored_group_form_another_only_with_bootstrap() {
    let abc = list(&["a", "b", "c"]);
    let called = changed("c", |hello| hello.restored_at = "new:7000".to_owned());
    for (restored_at, third) in [("new:7000", Some(hello("c"))), ("", called)] {
        let answers = answers(&[("b", Some(hello("b"))), ("c", third)]);
        for (bootstrap, expected) in [(false, "wait"), (true, "form")] {
            let local = LocalReplica { bootstrap, restored_at, ..own("a", &abc) };
            assert_eq!(kind(&decide(&local, &answers)), expected);
        }
    }
}
