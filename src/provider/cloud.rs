//! What the clouds with APIs of their own have in common.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    path::PathBuf,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use navarch_host::{Clock, Instant};
use navarch_outbound::{Reply, exchange};
use navarch_outbound::{Trust, client_on_socket};
use navarch_proto::fleet::ProviderSpec;
use reqwest::{Client, Method, RequestBuilder, Url, header::USER_AGENT};

use super::{
    InstanceType, Machine, ProviderError,
    call_kind::Kind,
    http::{DEFAULT_TIMEOUT, HttpOptions, HttpOptionsError},
    timestamp::millis,
};

/// How long the listings of AWS and Google Cloud are taken to lag. The orphan sweep assumes the same.
pub(super) const LISTING_LAG: Duration = Duration::from_secs(60);

/// The API of a cloud.
pub(super) struct CloudApi {
    client: Client,
    base: Url,
    caller: String,
    pub(super) clock: Clock,
}

impl CloudApi {
    /// That at the `url` of the configuration, else at `usual`. Connects to nothing yet.
    pub(super) fn new(
        spec: &ProviderSpec,
        usual: &str,
        (caller, clock): (&str, &Clock),
    ) -> Result<Self, HttpOptionsError> {
        let url = if spec.url.is_empty() { usual } else { &spec.url };
        let mut options = HttpOptions::new(url, clock.clone());
        caller.clone_into(&mut options.caller);
        options.ca_file = (!spec.ca_file.is_empty()).then(|| PathBuf::from(&spec.ca_file));
        let base = options.base()?;
        let client = options.client(&base)?;
        Ok(Self { client, base, caller: options.caller, clock: clock.clone() })
    }

    /// One at an address of this machine's file system.
    pub(super) fn on_socket(socket: &str, caller: (&str, &Clock)) -> Result<Self, String> {
        // The name of the host is of no meaning there.
        Self::over(client_on_socket(caller.0, socket)?, "http://localhost", caller)
    }

    /// One whose certificates are believed as `trust` says.
    pub(super) fn trusting(
        url: &str,
        trust: Trust,
        caller: (&str, &Clock),
    ) -> Result<Self, String> {
        Self::over(navarch_outbound::client(caller.0, trust)?, url, caller)
    }

    fn over(client: Client, url: &str, (caller, clock): (&str, &Clock)) -> Result<Self, String> {
        let base =
            HttpOptions::new(url, clock.clone()).base().map_err(|error| error.to_string())?;
        Ok(Self { client, base, caller: caller.to_owned(), clock: clock.clone() })
    }

    /// The address with further path segments, which are escaped.
    pub(super) fn url(&self, path: &[&str]) -> Url {
        let mut url = self.base.clone();
        // A checked base always has a path to extend.
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().extend(path);
        }
        url
    }

    pub(super) fn request(&self, method: Method, path: &[&str]) -> RequestBuilder {
        self.client.request(method, self.url(path))
    }

    /// A request to an address that is not below the API's own.
    pub(super) fn request_to(&self, method: Method, url: Url) -> RequestBuilder {
        self.client.request(method, url)
    }

    /// Says in whose session a change is made, for whoever reads the cloud's records.
    pub(super) fn signed_off(&self, request: RequestBuilder, session: u64) -> RequestBuilder {
        request.header(USER_AGENT, format!("{} session/{session}", self.caller))
    }

    pub(super) async fn ask(
        &self,
        request: RequestBuilder,
        kind: Kind,
    ) -> Result<Reply, ProviderError> {
        exchange(request, &self.clock, DEFAULT_TIMEOUT).await.map_err(|loss| kind.lost(loss))
    }
}

/// What the configuration says of a provider beyond the keys that all types share.
#[derive(Clone, Copy)]
pub(super) struct CloudOptions<'a>(pub(super) &'a ProviderSpec);

impl<'a> CloudOptions<'a> {
    /// A text; empty: it is not there.
    pub(super) fn text(self, key: &str) -> &'a str {
        self.0.options.get(key).map_or("", String::as_str)
    }

    /// A list of names, which have no commas.
    pub(super) fn list(self, key: &str) -> Vec<String> {
        let items = self.text(key).split(',').filter(|item| !item.is_empty());
        items.map(ToOwned::to_owned).collect()
    }

    /// What stands under `key`, by name.
    pub(super) fn map(self, key: &str) -> BTreeMap<String, String> {
        let entries = self.0.options.iter().filter_map(|(name, value)| {
            let name = name.strip_prefix(key)?.strip_prefix('.')?;
            Some((name.to_owned(), value.clone()))
        });
        entries.collect()
    }

    /// The metadata service to ask for credentials, if the configuration says so; `usual` is where the cloud has it.
    pub(super) fn metadata(self, usual: &str) -> Result<Option<Url>, String> {
        if self.text("credentials") != "instance" {
            return Ok(None);
        }
        let named = self.text("metadata_url");
        let url = if named.is_empty() { usual } else { named };
        Url::parse(url).map(Some).map_err(|error| format!("metadata_url {url:?}: {error}"))
    }

    /// Prices of `prices`, in US dollars an hour, by instance type.
    pub(super) fn prices(self) -> BTreeMap<String, f64> {
        let prices = self.map("prices").into_iter();
        prices.filter_map(|(name, price)| Some((name, price.parse().ok()?))).collect()
    }
}

/// Whether a provider is only watched: nothing is bought or ended there.
pub fn observes(spec: &ProviderSpec) -> bool {
    spec.options.get("mode").is_some_and(|mode| mode == "observe")
}

/// When an order was made, by its id: a UUIDv7 (RFC 9562, section 5.7) begins with the time.
pub(super) fn ordered_at_ms(instance_id: &str) -> Option<u64> {
    let hex = instance_id.strip_prefix("i-")?.get(..12)?;
    u64::from_str_radix(hex, 16).ok()
}

/// Whether an order is too old to be sent: the cloud may have forgotten it, and would sell a second machine.
pub(super) fn is_older(instance_id: &str, limit: Duration, clock: &Clock) -> bool {
    let made = ordered_at_ms(instance_id);
    made.is_some_and(|at| clock.wall_ms().saturating_sub(at) > millis(limit))
}

/// The machines that bear a label, each once, by id. Filters of clouds know labels in a shortened form.
pub(super) fn bearing(machines: Vec<Machine>, (name, value): (&str, &str)) -> Vec<Machine> {
    let ours =
        machines.into_iter().filter(|one| one.labels.get(name).is_some_and(|is| is == value));
    let by_id: BTreeMap<_, _> = ours.map(|one| (one.id.clone(), one)).collect();
    by_id.into_values().collect()
}

/// Offers of many places, as one of each type with all of its regions.
pub(super) fn merged(offers: impl IntoIterator<Item = InstanceType>) -> Vec<InstanceType> {
    let mut types: BTreeMap<String, InstanceType> = BTreeMap::new();
    for offer in offers {
        match types.entry(offer.name.clone()) {
            Entry::Vacant(entry) => drop(entry.insert(offer)),
            Entry::Occupied(mut known) => {
                let regions = &mut known.get_mut().regions;
                let new: Vec<_> =
                    offer.regions.into_iter().filter(|one| !regions.contains(one)).collect();
                regions.extend(new);
            }
        }
    }
    types.into_values().collect()
}

/// Machines that a cloud says it does not know. Some say so for minutes of a machine that was just bought.
pub(super) struct Unseen {
    /// How long it must say so before it counts.
    patience: Duration,
    since: Mutex<BTreeMap<String, Instant>>,
}

/// Machines that are remembered as unseen.
const UNSEEN_LIMIT: usize = 10_000;

impl Unseen {
    pub(super) fn new(patience: Duration) -> Self {
        Self { patience, since: Mutex::default() }
    }

    /// The cloud does not know the machine.
    ///
    /// # Errors
    ///
    /// It may be too new to be seen.
    pub(super) fn note(&self, id: &str, clock: &Clock) -> Result<(), ProviderError> {
        let now = clock.now();
        let mut since = self.since.lock().unwrap_or_else(PoisonError::into_inner);
        if since.len() >= UNSEEN_LIMIT {
            since.clear();
        }
        let first = *since.entry(id.to_owned()).or_insert(now);
        if now.since(first) >= self.patience {
            return Ok(());
        }
        Err(ProviderError::Unanswered(format!(
            "machine {id} is not known there, which is believed after {} s, for a new one is not seen at once",
            self.patience.as_secs()
        )))
    }

    /// The cloud knows it.
    pub(super) fn seen(&self, id: &str) {
        self.since.lock().unwrap_or_else(PoisonError::into_inner).remove(id);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use navarch_host::FakeClock;

    use super::*;

    /// Without it an order of yesterday would be sent again to a cloud that has forgotten it, and buy a second machine.
    #[test]
    fn the_age_of_an_order_is_in_its_id() {
        let id = "i-0193e2c4a1007000800000000000000a";
        let made = 0x0193_e2c4_a100;
        assert_eq!(ordered_at_ms(id), Some(made));
        assert_eq!(ordered_at_ms("mine"), None);
        let clock = |after: u64| Clock::fake(FakeClock::new(made + after));
        let hour = Duration::from_secs(3_600);
        assert!(!is_older(id, hour, &clock(3_600_000)));
        assert!(is_older(id, hour, &clock(3_600_001)));
    }

    /// Without it a machine that was just bought would be taken for one that never was, and be paid for unseen.
    #[tokio::test]
    async fn what_is_new_is_not_missing_at_once() {
        let time = FakeClock::new(0);
        let clock = Clock::fake(Arc::clone(&time));
        let unseen = Unseen::new(Duration::from_secs(300));
        assert!(unseen.note("m", &clock).is_err());
        time.advance(Duration::from_secs(299)).await;
        assert!(unseen.note("m", &clock).is_err());
        time.advance(Duration::from_secs(1)).await;
        assert_eq!(unseen.note("m", &clock), Ok(()));
        unseen.seen("m");
        assert!(unseen.note("m", &clock).is_err());
    }
}
