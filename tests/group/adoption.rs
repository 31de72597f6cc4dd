//! Tests of `navarch instance adopt` against a mock EC2 account.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
};

use axum::{
    Router,
    extract::{Query, State},
    http::StatusCode,
    routing::{get, post},
};
use navarch::client::{CallOptions, rpc::RegisterNode};
use navarch_chaos::{
    proc::{CloudApi, FleetFile, Group, GroupOptions},
    until,
};
use navarch_proto::api;
use serde_json::Value;

use crate::group::{
    LIMIT, Turn, group,
    pools::running,
    workloads::{cli_output, navarch},
};

const CLUSTER: &str = "navarch.cluster";

type Pairs = BTreeMap<String, String>;

/// A mock EC2 account in which every instance ID exists. Special IDs such as `stopped` or `small`
/// select the instance's properties.
#[derive(Default)]
struct Account {
    tags: BTreeMap<String, Pairs>,
    /// `CreateTags` fails if it sets this tag.
    denied_tag: &'static str,
    /// Calls that are neither reads nor `CreateTags`.
    other_calls: Vec<String>,
}

impl Account {
    fn describe(&self, id: &str) -> String {
        let state = if ["stopped", "terminated", "pending"].contains(&id) { id } else { "running" };
        let kind = if id == "small" { "g5.xlarge" } else { "p5.48xlarge" };
        let tags = self.tags.get(id).into_iter().flatten();
        let tags: Vec<String> = tags
            .map(|(key, value)| format!("<item><key>{key}</key><value>{value}</value></item>"))
            .collect();
        format!(
            "<item><instancesSet><item><instanceId>{id}</instanceId><instanceState><name>{state}</name></instanceState>\
             <instanceType>{kind}</instanceType><launchTime>2020-01-01T00:00:00Z</launchTime>\
             <placement><availabilityZone>us-east-1a</availabilityZone></placement><tagSet>{}</tagSet></item></instancesSet></item>",
            tags.concat()
        )
    }

    fn answer(&mut self, parameters: &Pairs) -> Result<String, (StatusCode, String)> {
        let mut machines = Vec::new();
        match (parameters["Action"].as_str(), parameters.get("InstanceId.1")) {
            ("DescribeInstances", Some(id)) => machines.push(self.describe(id)),
            ("DescribeInstances", None) => {
                let ours = |tags: &Pairs| tags.get(CLUSTER) == parameters.get("Filter.1.Value.1");
                let tagged = self.tags.iter().filter(|(_, tags)| ours(tags));
                machines.extend(tagged.map(|(id, _)| self.describe(id)));
            }
            ("CreateTags", _) if parameters.values().any(|value| value == self.denied_tag) => {
                let error = "<Response><Errors><Error><Code>UnauthorizedOperation</Code></Error></Errors></Response>";
                return Err((StatusCode::FORBIDDEN, error.to_owned()));
            }
            ("CreateTags", _) => {
                let tags = (1..).map_while(|number| {
                    let part =
                        |name: &str| parameters.get(&format!("Tag.{number}.{name}")).cloned();
                    part("Key").zip(part("Value"))
                });
                self.tags.entry(parameters["ResourceId.1"].clone()).or_default().extend(tags);
            }
            ("DescribeInstanceTypes" | "DescribeInstanceTopology", _) => {}
            (other, _) => self.other_calls.push(other.to_owned()),
        }
        Ok(format!("<Response><reservationSet>{}</reservationSet></Response>", machines.concat()))
    }
}

struct Rig {
    group: Group,
    account: Arc<Mutex<Account>>,
}

impl Rig {
    async fn start(turn: &Turn) -> Self {
        async fn ec2(
            State(account): State<Arc<Mutex<Account>>>,
            body: String,
        ) -> Result<String, (StatusCode, String)> {
            let Query(parameters) =
                Query::try_from_uri(&format!("/?{body}").parse().unwrap()).unwrap();
            account.lock().unwrap().answer(&parameters)
        }
        let account = Arc::new(Mutex::new(Account { denied_tag: "none", ..Account::default() }));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        // The mock EC2 server also acts as an HTTP provider with one machine, to test a provider
        // that cannot tag machines.
        let plain = || async { r#"{"id": "own", "state": "running"}"# };
        let router = Router::new()
            .route("/", post(ec2))
            .route("/v1/instances/own", get(plain))
            .with_state(Arc::clone(&account));
        tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
        let aws = format!(
            "type: aws, region: us-east-1, image: ami-1, url: '{url}', prices: {{p5.48xlarge: 50}}"
        );
        let sections = format!(
            "providers:
  cloud: {{{aws}}}
  twin: {{{aws}, mode: observe}}
  plain: {{type: http, url: '{url}'}}
pools:
  c: {{provider: plain, instance_type: h100-8x, max_nodes: 1}}
  a: {{provider: cloud, instance_type: h100-8x, max_nodes: 1, user_data: none, health: {{auto_replace: false, preflight: check-gpus}}}}
  b: {{provider: twin, instance_type: h100-8x, max_nodes: 2, user_data: none}}
  far: {{provider: cloud, instance_type: h100-8x, max_nodes: 1, user_data: none, zones: [us-east-1b]}}
"
        );
        let fleet = FleetFile { sections, ..FleetFile::quiet() };
        let environment = CloudApi::Aws.environment();
        let options = GroupOptions { replicas: 1, fleet, environment, ..group() };
        let rig = Self { group: Group::start(&turn.host, options).await.unwrap(), account };
        until(&turn.host, "the pools", LIMIT, || async {
            let status = rig.json("status").await;
            let is_ready = status["pools"][2].is_object();
            if is_ready { Ok(()) } else { Err(status.to_string()) }
        })
        .await
        .unwrap();
        rig
    }

    fn account(&self) -> MutexGuard<'_, Account> {
        self.account.lock().unwrap()
    }

    async fn json(&self, line: &str) -> Value {
        let output = navarch(self.group.address(0), &format!("{line} -o json")).await;
        serde_json::from_slice(&output.stdout).unwrap_or_default()
    }

    /// Registers the machine's node, runs `instance adopt`, and checks the exit code and a
    /// substring of the output.
    async fn adopt(&self, [provider, id, pool]: [&str; 3], code: u8, part: &str) {
        let request = api::RegisterNodeRequest { node_id: id.to_owned(), ..Default::default() };
        let client = self.group.client_of(0);
        client.call::<RegisterNode>(request, &CallOptions::default()).await.unwrap();
        let line = format!("instance adopt {provider} {id} --pool {pool}");
        let output = cli_output(self.group.address(0), &line).await;
        // Error messages are word-wrapped, with a vertical bar at the start of each line.
        let words: Vec<_> =
            output.split_whitespace().filter(|word| !["|", "│"].contains(word)).collect();
        assert!(words[0] == code.to_string() && words.join(" ").contains(part), "{line}: {output}");
    }
}

#[tokio::test]
async fn rejected_import_of_an_existing_instance_creates_no_record_and_sets_no_tags() {
    let turn = Turn::take().await;
    let rig = Rig::start(&turn).await;
    let foreign = Pairs::from([(CLUSTER.to_owned(), "other".to_owned())]);
    rig.account().tags.insert("foreign".to_owned(), foreign);
    rig.adopt(["twin", "taken", "b"], 0, "taken").await;
    rig.adopt(["twin", "second", "b"], 0, "second").await;
    let instances = rig.json("instance list").await;
    let tags = rig.account().tags.clone();
    for (request, part) in [
        (["twin", "third", "b"], "pool b is full"),
        (["cloud", "taken", "a"], "of provider twin in pool b"),
        (["cloud", "foreign", "a"], "belongs to cluster other"),
        (["cloud", "stopped", "a"], "is stopped; start it first"),
        (["cloud", "terminated", "a"], "is terminated; only a running machine"),
        (["cloud", "pending", "a"], "is provisioning; only a running machine"),
        (["cloud", "small", "a"], "is g5.xlarge, and pool a uses p5.48xlarge"),
        (["cloud", "own", "far"], "is us-east-1a, and pool far uses us-east-1b"),
        (["plain", "own", "c"], "this provider type cannot tag a running machine"),
        (["twin", "own", "a"], "pool a does not use provider twin"),
    ] {
        rig.adopt(request, 1, part).await;
    }
    assert_eq!(rig.json("instance list").await, instances);
    assert_eq!(rig.account().tags, tags);
    assert_eq!(rig.json("pool get a").await["target"], 0);
    assert_eq!(rig.account().other_calls, [""; 0]);
}

#[tokio::test]
async fn interrupted_import_of_an_existing_instance_leaks_nothing_and_completes_on_retry() {
    let turn = Turn::take().await;
    let rig = Rig::start(&turn).await;
    let (client, request) = (rig.group.client_of(0), ["cloud", "own", "a"]);
    rig.account().denied_tag = "navarch.provider";
    rig.adopt(request, 1, "the machine was not added to the pool").await;
    assert!(running(&client, "a").await.is_empty() && rig.account().tags.is_empty());

    rig.account().denied_tag = CLUSTER;
    rig.adopt(request, 1, "run the command again").await;
    let recorded = running(&client, "a").await;
    assert_eq!(recorded.len(), 1, "the instance must be recorded before the cluster tag is set");

    rig.account().denied_tag = "none";
    for _ in 0..2 {
        rig.adopt(request, 0, &recorded[0].instance_id).await;
    }
    let tags = rig.account().tags["own"].clone();
    assert_eq!(tags[CLUSTER], rig.json("status").await["cluster_id"]);
    assert_eq!(tags["navarch.instance"], recorded[0].instance_id);
    assert_eq!(rig.json("pool get a").await["target"], 1);
    assert_eq!(
        rig.json("get own").await["status"],
        "NODE_STATUS_ACTIVE",
        "an adopted node must skip preflight"
    );
    // Cost must accrue from the time that the instance was adopted. At $50 per hour, counting from
    // its launch in 2020 would give a far higher cost.
    let cost = rig.json("cost --since 2020-01-01").await["total"].clone();
    assert!(cost["dollars_an_hour"] == 50.0 && cost["dollars"].as_f64() < Some(50.0), "{cost}");
    assert_eq!(rig.account().other_calls, [""; 0]);
}
