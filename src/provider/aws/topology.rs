//! Reads the network topology of instances. Source: `DescribeInstanceTopology`, EC2 API reference.

use serde::Deserialize;

use super::{
    ec2::{Ec2, Parameters, Purpose, parameters},
    errors::{UNKNOWN_MACHINE, has_code},
    wire::Items,
};
use crate::{MachineLocation, ProviderError};

/// EC2's limit for both the IDs in one call and the size of a page.
const BATCH: usize = 100;
/// Maximum number of pages per query, as a guard against endless pagination.
const PAGE_LIMIT: usize = 10_000;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Page {
    instance_set: Items<Topology>,
    next_token: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Topology {
    instance_id: String,
    /// The network nodes above the instance, starting with the top level.
    network_node_set: Items<String>,
    /// Set only for the instances of an UltraServer, whose GPUs are connected by NVLink.
    capacity_block_id: String,
}

/// Returns the locations of the given instances in `region`, and possibly of other instances.
pub(super) async fn locations(
    ec2: &Ec2,
    region: &str,
    ids: &[&str],
) -> Result<Vec<MachineLocation>, ProviderError> {
    let mut found = Vec::new();
    for batch in ids.chunks(BATCH) {
        let named =
            (1..).zip(batch).map(|(number, id)| (format!("InstanceId.{number}"), (*id).to_owned()));
        match pages(ec2, region, named.collect()).await {
            // A single instance that is terminated or in another region may fail the whole call.
            // The fallback lists the topology of the entire region.
            Err(error) if has_code(&error, &UNKNOWN_MACHINE) => {
                let whole_region = parameters([("MaxResults", &BATCH.to_string())]);
                return pages(ec2, region, whole_region).await;
            }
            answer => found.extend(answer?),
        }
    }
    Ok(found)
}

async fn pages(
    ec2: &Ec2,
    region: &str,
    wanted: Parameters,
) -> Result<Vec<MachineLocation>, ProviderError> {
    let (mut found, mut parameters) = (Vec::new(), wanted.clone());
    for _ in 0..PAGE_LIMIT {
        let page: Page =
            ec2.call(region, "DescribeInstanceTopology", &parameters, Purpose::Read).await?;
        found.extend(page.instance_set.items.iter().map(|one| {
            let switches = one.network_node_set.items.iter().map(String::as_str);
            MachineLocation::new(&one.instance_id, switches, &one.capacity_block_id)
        }));
        if page.next_token.is_empty() {
            return Ok(found);
        }
        parameters.clone_from(&wanted);
        parameters.push(("NextToken".to_owned(), page.next_token));
    }
    Err(ProviderError::Unanswered(format!(
        "cannot read the EC2 instance topology of {region}: the response has too many pages"
    )))
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use axum::{Router, routing::post};
    use navarch_host::Clock;
    use navarch_proto::fleet::ProviderSpec;
    use reqwest::StatusCode;
    use tokio::net::TcpListener;

    use crate::{Provider as _, aws::AwsProvider, cloud::Caller, environment::Environment};

    /// Answers with two pages of one instance each, and rejects the ID `gone`.
    fn respond(body: &str) -> (StatusCode, String) {
        if body.contains("=gone") {
            let error = "<Error><Code>InvalidInstanceID.NotFound</Code></Error>";
            return (StatusCode::BAD_REQUEST, error.to_owned());
        }
        let (block, next) = match body.contains("NextToken=more") {
            true => ("<capacityBlockId>cb-1</capacityBlockId>", ""),
            false => ("", "<nextToken>more</nextToken>"),
        };
        let nodes = "<networkNodeSet><item>nn-1</item><item>nn-2</item></networkNodeSet>";
        let item = format!("<item><instanceId>i-1</instanceId>{nodes}{block}</item>");
        (StatusCode::OK, format!("<R><instanceSet>{item}</instanceSet>{next}</R>"))
    }

    #[tokio::test]
    async fn ec2_topology_lookup_batches_ids_follows_pages_and_tolerates_an_unknown_instance_id() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let sizes = Arc::new(Mutex::new(Vec::new()));
        let recorded = Arc::clone(&sizes);
        let handler = move |body: String| {
            recorded.lock().unwrap().push(body.matches("InstanceId.").count());
            std::future::ready(respond(&body))
        };
        let router = Router::new().route("/", post(handler));
        tokio::spawn(async move { axum::serve(listener, router).await });
        let environment: Environment = Arc::new(|name| {
            ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"].contains(&name).then(|| "example".into())
        });
        let spec = ProviderSpec { url, region: "us-east-1".to_owned(), ..ProviderSpec::default() };
        let caller = Caller { user_agent: "test", clock: &Clock::system() };
        let provider = AwsProvider::new(&spec, &environment, caller).unwrap();
        for (ids, expected) in
            [(&["i-1"; 101][..], &[100, 100, 1, 1][..]), (&["i-1", "gone"][..], &[2, 0, 0][..])]
        {
            let found = provider.locations(("a", "b"), ids).await.unwrap();
            let found: Vec<_> = found.iter().map(|one| (&*one.path, &*one.nvlink_domain)).collect();
            assert_eq!(found[..2], [("nn-1/nn-2", ""), ("nn-1/nn-2", "cb-1")]);
            assert_eq!(std::mem::take(&mut *sizes.lock().unwrap()), expected);
        }
    }
}
