//! Tests against the local Docker daemon. They are skipped if there is no daemon or no static
//! busybox to build an image from.

use std::process::{Command, Stdio, id};

use navarch_host::Clock;
use navarch_proto::fleet::ProviderSpec;
use serde_json::json;

use super::DockerProvider;
use crate::{
    MachineState, Order, OrderSpec, Provider, ProviderError, Restart, Termination, cloud::Caller,
    labels,
};

/// The folder with a statically linked busybox.
const BUSYBOX_FOLDER: &str = "target/peers/kubernetes/bin";
const IMAGE: &str = "navarch-test:busybox";

fn docker(arguments: &[&str]) -> Result<String, String> {
    let ended =
        Command::new("docker").args(arguments).output().map_err(|error| error.to_string())?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if ended.status.success() { Ok(text(&ended.stdout)) } else { Err(text(&ended.stderr)) }
}

/// Builds an image that contains only busybox, so that no registry is needed.
fn make_image() -> Result<(), String> {
    docker(&["version"]).map_err(|error| format!("no Docker daemon: {error}"))?;
    let folder = navarch_testing::workspace_path(BUSYBOX_FOLDER);
    if !folder.join("busybox").exists() {
        return Err("busybox is missing; run tests/peers/install.sh".to_owned());
    }
    let mut tar = Command::new("tar")
        .args(["-c", "busybox"])
        .current_dir(folder)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let import = Command::new("docker")
        .args(["import", "-", IMAGE])
        .stdin(tar.stdout.take().unwrap())
        .output()
        .unwrap();
    assert!(tar.wait().unwrap().success() && import.status.success(), "{import:?}");
    Ok(())
}

/// Removes the test's containers and image on drop.
struct Containers(Vec<String>);

impl Drop for Containers {
    fn drop(&mut self) {
        for name in &self.0 {
            let _ = docker(&["rm", "--force", "--volumes", name]);
        }
        let _ = docker(&["rmi", IMAGE]);
    }
}

fn provider(image: &str) -> DockerProvider {
    let spec = ProviderSpec {
        options: [("image".to_owned(), image.to_owned())].into(),
        ..ProviderSpec::default()
    };
    DockerProvider::new(&spec, Caller { user_agent: "navarch", clock: &Clock::system() }).unwrap()
}

fn order(name: &str, cluster: &str) -> Order {
    let boot = json!({
        "arguments": ["/busybox", "sleep", "1000"],
        "environment": { "A": "b c" },
        "ca": "PEM\n",
    });
    let labels = [(labels::CLUSTER, cluster), (labels::INSTANCE, name)];
    let spec = OrderSpec {
        name: name.into(),
        instance_type: "h100-8x".into(),
        zone: "here".into(),
        labels: labels.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        user_data: boot.to_string(),
        ..OrderSpec::default()
    };
    Order::new(name, &spec)
}

#[tokio::test]
async fn docker_provider_launches_without_duplicates_and_lists_and_terminates_the_container() {
    if let Err(why) = make_image() {
        navarch_testing::skip(&why);
        return;
    }
    let cluster = format!("navarch-test-{}", id());
    let (name, other) = (format!("{cluster}-1"), format!("{cluster}-2"));
    let _containers = Containers(vec![name.clone(), other.clone()]);
    let (leader, newcomer) = (provider(IMAGE), provider(IMAGE));
    let machine = leader.order(&order(&name, &cluster), 1).await.unwrap();
    assert_eq!((machine.id.as_str(), machine.state), (name.as_str(), MachineState::Running));
    assert_eq!((machine.gpu_count, machine.zone.as_str()), (8, "here"));
    assert_eq!(newcomer.order(&order(&name, &cluster), 2).await.unwrap(), machine);
    let listed = newcomer.list((labels::CLUSTER, &cluster)).await.unwrap();
    assert_eq!(listed.iter().map(|one| &one.id).collect::<Vec<_>>(), [&name]);
    assert_eq!(listed[0].labels, machine.labels);
    assert_eq!(docker(&["exec", &name, "/busybox", "cat", "/run/navarch/ca.pem"]).unwrap(), "PEM");
    assert_eq!(leader.restart(&name, 1).await, Ok(Restart::Begun));

    assert_eq!(leader.terminate(&name, 1).await, Ok(Termination::Gone));
    let again = newcomer.order(&order(&name, &cluster), 2).await.unwrap();
    assert_eq!(
        again.state,
        MachineState::Terminated,
        "a repeated launch request must not create a new container"
    );
    assert_eq!(leader.terminate(&other, 1).await, Ok(Termination::NeverExisted));
    assert_eq!(leader.get(&other).await, Ok(None));

    let refused = provider("navarch-test:missing").order(&order(&other, &cluster), 1).await;
    assert!(
        matches!(&refused, Err(ProviderError::Invalid(why)) if why.contains("No such image")),
        "{refused:?}"
    );
}
