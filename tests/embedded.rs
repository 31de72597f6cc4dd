//! Tests of a replica embedded in another program.

use std::{
    fs,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
        mpsc::{Receiver, RecvTimeoutError, Sender, channel},
    },
    time::Duration,
};

use navarch::{
    client::{
        CallOptions, Client, ClientOptions,
        rpc::{GetPool, ListPools},
    },
    config::{self, Config},
    host::{Clock, SystemSpawner},
    proto::api::{GetPoolRequest, ListPoolsRequest},
    scaling::{Autoscaler, Decision, Needs, PoolView},
    server::{AddPoolError, Options, Plugins, Server},
};
use navarch_host::Mutex;
use tokio_util::sync::CancellationToken;

const LIMIT: Duration = Duration::from_secs(30);

const FLEET: &str = r#"
cluster: {replica: busy, peer_address: "127.0.0.1:0"}
server: {address: "127.0.0.1:0", autoscale_interval: 1s}
providers: {cloud: {type: fake}}
pools: {training: {provider: cloud, instance_type: h100-8x, min_nodes: 0, max_nodes: 1}}
"#;

/// An autoscaler that blocks in `decide` until the test releases it.
struct Busy {
    begins: Mutex<Sender<()>>,
    ends: Mutex<Receiver<()>>,
    /// Set if `decide` timed out before the test released it.
    stuck: Arc<AtomicBool>,
}

impl Autoscaler for Busy {
    fn name(&self) -> &str {
        "x-busy"
    }

    fn needs(&self) -> Needs {
        Needs::default()
    }

    fn decide(&self, view: &PoolView) -> Decision {
        // Sending on the channel fails only after the test has finished, so errors are ignored.
        let _ = self.begins.lock().send(());
        let end = self.ends.lock().recv_timeout(LIMIT);
        if end == Err(RecvTimeoutError::Timeout) {
            self.stuck.store(true, Ordering::Relaxed);
        }
        Decision::within_limits(view)
    }
}

/// The single-threaded runtime is the worst case: a controller that shared the thread would block
/// every call.
#[tokio::test(flavor = "current_thread")]
async fn blocked_controller_does_not_delay_api_calls() {
    let directory = tempfile::tempdir().unwrap();
    let (begins, begun) = channel();
    let (end, ends) = channel();
    let mut options = Options::new(config::parse(FLEET, "busy.yaml").unwrap());
    options.data_dir = Some(directory.path().to_owned());
    options.bootstrap = true;
    let stuck = Arc::<AtomicBool>::default();
    let busy =
        Busy { begins: Mutex::new(begins), ends: Mutex::new(ends), stuck: Arc::clone(&stuck) };
    options.plugins = Plugins::default().autoscaler("training", Arc::new(busy));
    let server = Server::start(options).await.unwrap();
    let address = server.address().to_string();
    let stop = CancellationToken::new();
    let test = async {
        tokio::task::spawn_blocking(move || begun.recv_timeout(LIMIT)).await.unwrap().unwrap();
        let options = ClientOptions::new(Clock::system(), SystemSpawner::current());
        let client = Client::new(&[address], options).unwrap();
        let request = GetPoolRequest { name: "training".to_owned() };
        client.call::<GetPool>(request, &CallOptions::within(LIMIT)).await.unwrap();
        assert!(!stuck.load(Ordering::Relaxed), "the call waited for the controller");
        // Dropping the sender makes all further `decide` calls return immediately.
        drop(end);
        stop.cancel();
    };
    let ((), served) = tokio::join!(test, server.serve(stop.clone()));
    served.unwrap();
}

const SECURED: &str = r#"
cluster: {replica: secured, peer_address: "127.0.0.1:0"}
server:
  address: "127.0.0.1:0"
  require_token: true
  metrics: token
  backup: {every: 1s, directory: BACKUPS}
"#;
/// An empty fleet is not backed up.
const POOL: &str = "providers: {cloud: {type: fake}}
pools: {training: {provider: cloud, instance_type: h100-8x, max_nodes: 1}}
";

/// Returns the HTTP statuses of a call and of `/metrics` without a token, after the first backup.
async fn statuses_without_token(mut options: Options, directory: &Path) -> [u16; 2] {
    options.data_dir = Some(directory.join("data"));
    options.bootstrap = true;
    let server = Server::start(options).await.unwrap();
    let (url, stop) = (format!("http://{}", server.address()), CancellationToken::new());
    let test = async {
        let _stop = stop.clone().drop_guard();
        let (clock, backups) = (Clock::system(), directory.join("backups"));
        let first_backup = async {
            while fs::read_dir(&backups).unwrap().next().is_none() {
                clock.sleep(Duration::from_millis(50)).await;
            }
        };
        clock.timeout(LIMIT, first_backup).await.expect("no backup was saved");
        navarch_host::install_crypto_provider();
        let http = reqwest::Client::builder().no_proxy().build().unwrap();
        let call = http.post(format!("{url}/navarch.OperatorService/ListPools"));
        let call = call.json(&serde_json::json!({})).send().await.unwrap();
        let metrics = http.get(format!("{url}/metrics")).send().await.unwrap();
        [call.status().as_u16(), metrics.status().as_u16()]
    };
    let (statuses, served) = tokio::join!(test, server.serve(stop.clone()));
    served.unwrap();
    statuses
}

#[tokio::test]
async fn required_tokens_and_backups_apply_however_the_options_are_built() {
    let builders: [fn(&Path) -> Options; 4] = [
        // This is the pattern of `examples/embedded`.
        |file| {
            let text = fs::read_to_string(file).unwrap();
            let mut options = Options::new(config::parse(&text, file.to_str().unwrap()).unwrap());
            options.plugins = Plugins::default();
            options
        },
        |file| Options { plugins: Plugins::default(), ..Options::load(file).unwrap() },
        |file| {
            let Config { replica, fleet, health_policy, .. } = config::load(file).unwrap();
            let config = Config { replica, fleet, health_policy, warnings: Vec::new() };
            let plugins = Plugins::default();
            Options { config, data_dir: None, bootstrap: false, plugins, host: None }
        },
        |file| {
            let mut options = Options::load(file).unwrap();
            options.config.fleet = navarch_config::parse_fleet(POOL, "").unwrap();
            options
        },
    ];
    for (row, build) in builders.into_iter().enumerate() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("replica.yaml");
        let backups = directory.path().join("backups");
        fs::write(&file, SECURED.replace("BACKUPS", backups.to_str().unwrap()) + POOL).unwrap();
        fs::create_dir(backups).unwrap();
        let statuses = statuses_without_token(build(&file), directory.path()).await;
        assert_eq!(statuses, [401, 401], "row {row}");
    }
}

#[tokio::test]
async fn start_reads_the_files_that_a_parsed_configuration_names() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("replica.yaml");
    for (old, new, missing) in [
        ("autoscale_interval: 1s", "health_policy: ours.yaml", "ours.yaml"),
        ("min_nodes: 0", "user_data_file: boot.sh", "boot.sh"),
    ] {
        let config = config::parse(&FLEET.replace(old, new), file.to_str().unwrap()).unwrap();
        let options =
            Options { data_dir: Some(directory.path().join("data")), ..Options::new(config) };
        let error = Server::start(options).await.err().unwrap().to_string();
        assert!(error.contains(directory.path().join(missing).to_str().unwrap()), "{error}");
    }
}

/// An autoscaler with a name and a constant target.
struct Fixed(&'static str, u32);

impl Autoscaler for Fixed {
    fn name(&self) -> &str {
        self.0
    }

    fn needs(&self) -> Needs {
        Needs::default()
    }

    fn decide(&self, view: &PoolView) -> Decision {
        Decision::demand(view, self.1, "constant")
    }
}

const INFERENCE: &str =
    "pools: {inference: {provider: cloud, instance_type: h100-8x, max_nodes: 4, cooldown: 1s}}";

/// Starts a replica that requires tokens, and returns it with a client that has an admin's token.
async fn start_with_tokens(directory: &Path, bootstrap: bool) -> (Server, Client) {
    let text = FLEET.replace("server: {", "server: {require_token: true, ");
    let options = Options::new(config::parse(&text, "fleet.yaml").unwrap());
    let options = Options { data_dir: Some(directory.to_owned()), bootstrap, ..options };
    let server = Server::start(options).await.unwrap();
    let mut options = ClientOptions::new(Clock::system(), SystemSpawner::current());
    options.token = Some(fs::read_to_string(directory.join("admin.token")).unwrap().trim().into());
    let client = Client::new(&[server.address().to_string()], options).unwrap();
    (server, client)
}

/// Waits until the fleet has exactly these pools, with these targets.
async fn wait_for_targets(client: &Client, expected: &[(&str, u32)]) {
    let clock = Clock::system();
    let deadline = clock.now() + LIMIT;
    loop {
        let options = CallOptions::within(LIMIT);
        let answer = client.call::<ListPools>(ListPoolsRequest::default(), &options).await.unwrap();
        let pools = answer.message.pools;
        let targets: Vec<_> = pools.iter().map(|pool| (pool.name.as_str(), pool.target)).collect();
        if targets == expected {
            return;
        }
        assert!(clock.now() < deadline, "{targets:?}");
        clock.sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test]
async fn added_pool_joins_the_pools_of_the_file_follows_its_autoscaler_and_survives_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let mut stopped_managers = Vec::new();
    for (is_first_start, target) in [(true, 2), (false, 3)] {
        let (server, client) = start_with_tokens(directory.path(), is_first_start).await;
        let pools = server.pool_manager();
        let stop = CancellationToken::new();
        let serving = tokio::spawn(server.serve(stop.clone()));
        let autoscaler = Arc::new(Fixed("x-fixed", target));
        let response = pools.add_pool("inference", INFERENCE, Some(autoscaler)).await.unwrap();
        assert_eq!(response.applied, is_first_start, "{response:?}");
        wait_for_targets(&client, &[("inference", target), ("training", 0)]).await;
        stop.cancel();
        serving.await.unwrap().unwrap();
        let error = pools.add_pool("inference", INFERENCE, None).await.unwrap_err();
        assert!(matches!(error, AddPoolError::Unavailable(_)), "{error:?}");
        // A manager that outlives its replica must not keep the data directory locked.
        stopped_managers.push(pools);
    }
}

#[tokio::test]
async fn refused_pool_changes_neither_the_fleet_nor_an_autoscaler() {
    let directory = tempfile::tempdir().unwrap();
    let (server, client) = start_with_tokens(directory.path(), true).await;
    let pools = server.pool_manager();
    let stop = CancellationToken::new();
    let serving = tokio::spawn(server.serve(stop.clone()));

    let unprefixed = Arc::new(Fixed("fixed", 1));
    let error = pools.add_pool("inference", INFERENCE, Some(unprefixed)).await.unwrap_err();
    assert!(matches!(error, AddPoolError::Name(_)), "{error:?}");
    let unknown_provider = INFERENCE.replace("cloud", "racks");
    for (name, yaml, expected) in
        [("inference", &*unknown_provider, "racks"), ("training", INFERENCE, "no pool `training`")]
    {
        let error = pools.add_pool(name, yaml, Some(Arc::new(Fixed("x-fixed", 1)))).await;
        assert!(
            matches!(&error, Err(AddPoolError::Refused(message)) if message.contains(expected)),
            "{error:?}"
        );
    }
    wait_for_targets(&client, &[("training", 0)]).await;

    // The pass that sets this pool's target would also run an autoscaler of `training`.
    pools.add_pool("inference", INFERENCE, Some(Arc::new(Fixed("x-fixed", 2)))).await.unwrap();
    wait_for_targets(&client, &[("inference", 2), ("training", 0)]).await;
    stop.cancel();
    serving.await.unwrap().unwrap();
}
