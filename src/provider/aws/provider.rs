use std::{
    collections::{BTreeMap, HashMap},
    sync::{Mutex, PoisonError},
    time::Duration,
};

use async_trait::async_trait;
use navarch_host::Clock;
use navarch_proto::fleet::ProviderSpec;

use super::{
    credentials::Credentials,
    ec2::{Ec2, Parameters, Purpose},
    errors::{ENDED, MISMATCH, UNKNOWN_MACHINE},
    launch::LaunchOptions,
    wire::{Changed, Done, Reservation, Reservations, Types},
};
use crate::{
    CallRate, InstanceType, Machine, MachineState, Order, OrderSpec, OrderTerms, Provider,
    ProviderError, Restart, Termination,
    cloud::{Caller, CloudOptions, LISTING_LAG, NotFoundTracker, is_older, merged},
    labels,
    registry::Environment,
};

/// EC2's launch rate limit is two per second with a burst of five ("Request throttling for the
/// Amazon EC2 API"). The burst is reduced by one because calls arrive unevenly.
const LAUNCHES: CallRate = CallRate { at_once: 4, interval: Duration::from_millis(500) };

/// Maximum age of a launch request that may be resent. EC2 keeps a client token for at least a day
/// after its instance terminates. Source: "Ensuring idempotency in Amazon EC2 API requests".
const MAX_REQUEST_AGE: Duration = Duration::from_secs(20 * 3_600);

/// How long a new instance may be invisible ("Eventual consistency in the Amazon EC2 API").
const NOT_FOUND_GRACE: Duration = Duration::from_secs(300);

/// Page sizes. EC2's maximum of 1,000 instances, with 32 network cards each, may be too large.
const PAGE: &str = "200";
const TYPES_PAGE: &str = "100";
/// Maximum number of pages per listing, as a guard against endless pagination.
const PAGE_LIMIT: usize = 10_000;

/// The provider for one AWS account in a set of regions.
pub(crate) struct AwsProvider {
    ec2: Ec2,
    clock: Clock,
    launch: LaunchOptions,
    prices: BTreeMap<String, f64>,
    not_found: NotFoundTracker,
    /// Cache of each machine's region, by machine ID.
    locations: Mutex<HashMap<String, String>>,
    /// Cache of each AMI's root device name.
    root_devices: Mutex<HashMap<String, String>>,
}

impl AwsProvider {
    pub(crate) fn new(
        spec: &ProviderSpec,
        environment: &Environment,
        caller: Caller<'_>,
    ) -> Result<Self, String> {
        let options = CloudOptions(spec);
        let mut regions = options.list("regions");
        if !spec.region.is_empty() && !regions.contains(&spec.region) {
            regions.push(spec.region.clone());
        }
        let environment_region =
            environment("AWS_REGION").or_else(|| environment("AWS_DEFAULT_REGION"));
        if regions.is_empty() {
            regions.extend(environment_region.filter(|region| !region.is_empty()));
        }
        if regions.is_empty() {
            return Err("no region is configured; set e.g. `region: us-east-1`".to_owned());
        }
        let credentials = Credentials::find(options, environment)?;
        let ec2 = Ec2::new(spec, &regions, credentials, caller);
        Ok(Self {
            ec2: ec2.map_err(|error| error.to_string())?,
            clock: caller.clock.clone(),
            launch: LaunchOptions::new(options),
            prices: options.prices(),
            not_found: NotFoundTracker::new(NOT_FOUND_GRACE),
            locations: Mutex::default(),
            root_devices: Mutex::default(),
        })
    }

    /// Returns a launch's region: the requested one, that of its zone, or the only one configured.
    fn region<'a>(&'a self, terms: &'a OrderTerms) -> Result<&'a str, ProviderError> {
        let order = &terms.spec;
        let named = if order.region.is_empty() {
            order.zone.trim_end_matches(|letter: char| letter.is_ascii_lowercase())
        } else {
            &order.region
        };
        let mut regions = self.ec2.regions();
        let only = self.ec2.regions().next().filter(|_| self.ec2.regions().count() == 1);
        let found = if named.is_empty() { only } else { regions.find(|one| *one == named) };
        found.ok_or_else(|| {
            let known = self.ec2.regions().collect::<Vec<_>>().join(", ");
            ProviderError::Invalid(format!(
                "region {named:?} is not one of the provider's regions: {known}"
            ))
        })
    }

    /// Returns all machines in one region that match a filter.
    async fn describe(
        &self,
        region: &str,
        wanted: Parameters,
    ) -> Result<Vec<Machine>, ProviderError> {
        let mut machines = Vec::new();
        let mut next = String::new();
        for _ in 0..PAGE_LIMIT {
            let mut parameters = wanted.clone();
            if !next.is_empty() {
                parameters.push(("NextToken".to_owned(), next));
            }
            let answer: Reservations =
                self.ec2.call(region, "DescribeInstances", &parameters, Purpose::Read).await?;
            let reservations = answer.reservation_set.items.into_iter();
            let instances = reservations.flat_map(|one| one.instances_set.items);
            machines.extend(instances.map(|one| one.into_machine(region, &self.prices)));
            next = answer.next_token;
            if next.is_empty() {
                self.cache_regions(&machines);
                return Ok(machines);
            }
        }
        Err(ProviderError::Unanswered(format!(
            "cannot list all EC2 instances: the list for {region} has too many pages"
        )))
    }

    async fn tagged(
        &self,
        region: &str,
        (name, value): (&str, &str),
    ) -> Result<Vec<Machine>, ProviderError> {
        let filter = [
            ("Filter.1.Name", format!("tag:{name}")),
            ("Filter.1.Value.1", value.to_owned()),
            ("MaxResults", PAGE.to_owned()),
        ];
        self.describe(region, filter.map(|(name, value)| (name.to_owned(), value)).into()).await
    }

    fn cache_regions(&self, machines: &[Machine]) {
        let mut locations = self.locations.lock().unwrap_or_else(PoisonError::into_inner);
        locations.extend(machines.iter().map(|one| (one.id.clone(), one.region.clone())));
        for machine in machines {
            self.not_found.seen(&machine.id);
        }
    }

    /// Returns the regions to search for a machine: its cached region, or else all regions.
    fn regions_of(&self, id: &str) -> Vec<String> {
        let locations = self.locations.lock().unwrap_or_else(PoisonError::into_inner);
        match locations.get(id) {
            Some(region) => vec![region.clone()],
            None => self.ec2.regions().map(ToOwned::to_owned).collect(),
        }
    }

    /// Finds, by its tag, the machine of a launch request that cannot be resent.
    async fn find_launched(
        &self,
        order: &Order,
        region: &str,
        why: &str,
    ) -> Result<Machine, ProviderError> {
        let found = self.tagged(region, (labels::INSTANCE, &order.instance_id)).await;
        let found = found.map_err(|error| ProviderError::Ambiguous(format!("{why}; {error}")))?;
        found.into_iter().next().ok_or_else(|| {
            ProviderError::Ambiguous(format!("{why}, and no machine has the launch's tag yet"))
        })
    }

    /// Adds the root volume parameters if a disk size is configured.
    async fn add_disk(
        &self,
        terms: &OrderTerms,
        parameters: &mut Parameters,
    ) -> Result<(), ProviderError> {
        let image = parameters.iter().find(|(name, _)| name == "ImageId");
        let Some((_, image)) = image.filter(|_| self.launch.has_disk(terms)) else { return Ok(()) };
        let known = {
            let devices = self.root_devices.lock().unwrap_or_else(PoisonError::into_inner);
            devices.get(image).cloned()
        };
        let device = match known {
            Some(device) => device,
            None => {
                let device = self.root_device(self.region(terms)?, image).await?;
                let mut devices = self.root_devices.lock().unwrap_or_else(PoisonError::into_inner);
                devices.insert(image.clone(), device.clone());
                device
            }
        };
        parameters.extend(self.launch.disk(&device, terms));
        Ok(())
    }

    async fn root_device(&self, region: &str, image: &str) -> Result<String, ProviderError> {
        // An AMI named by an SSM parameter is assumed to use Ubuntu's root device name.
        const USUAL: &str = "/dev/sda1";
        if !image.starts_with("ami-") {
            return Ok(USUAL.to_owned());
        }
        let wanted = vec![("ImageId.1".to_owned(), image.to_owned())];
        let answer: super::wire::Images =
            self.ec2.call(region, "DescribeImages", &wanted, Purpose::Read).await.map_err(
                |error| {
                    match error {
                        // The launch request has not been sent yet, so this failure had no effect.
                        ProviderError::Unanswered(message) => ProviderError::Unreachable(message),
                        other => other,
                    }
                },
            )?;
        let image = answer.images_set.items.into_iter().next();
        Ok(image.map(|image| image.root_device_name).unwrap_or_else(|| USUAL.to_owned()))
    }
}

fn has_code(error: &ProviderError, codes: &[&str]) -> bool {
    let (ProviderError::Invalid(message) | ProviderError::Unanswered(message)) = error else {
        return false;
    };
    codes.iter().any(|code| message.starts_with(code))
}

#[async_trait]
impl Provider for AwsProvider {
    async fn order(&self, order: &Order, session: u64) -> Result<Machine, ProviderError> {
        let change = Purpose::Change { session };
        let terms = OrderTerms::of(order)?;
        let region = self.region(&terms)?;
        if is_older(&order.instance_id, MAX_REQUEST_AGE, &self.clock) {
            return self.find_launched(order, region, "the launch is too old to resend").await;
        }
        let mut parameters = self.launch.parameters(&order.instance_id, region, &terms)?;
        self.add_disk(&terms, &mut parameters).await?;
        let answer = self.ec2.call(region, "RunInstances", &parameters, change).await;
        let answer: Reservation = match answer {
            Err(error) if has_code(&error, &[MISMATCH, ENDED]) => {
                // The request changed (for example, a new AMI), or its instance has terminated.
                return self.find_launched(order, region, "the launch already succeeded").await;
            }
            answer => answer?,
        };
        let Some(instance) = answer.instances_set.items.into_iter().next() else {
            return Err(ProviderError::Ambiguous(
                "the launch was accepted, but no machine was returned".to_owned(),
            ));
        };
        let machine = instance.into_machine(region, &self.prices);
        self.cache_regions(std::slice::from_ref(&machine));
        Ok(Machine { idempotency_key: order.instance_id.clone(), ..machine })
    }

    fn listing_lag(&self) -> Duration {
        LISTING_LAG
    }

    fn order_rate(&self) -> Option<CallRate> {
        Some(LAUNCHES)
    }

    async fn get(&self, provider_ref: &str) -> Result<Option<Machine>, ProviderError> {
        for region in self.regions_of(provider_ref) {
            let wanted = vec![("InstanceId.1".to_owned(), provider_ref.to_owned())];
            match self.describe(&region, wanted).await {
                Ok(machines) => {
                    if let Some(machine) = machines.into_iter().find(|one| one.id == provider_ref) {
                        return Ok(Some(machine));
                    }
                }
                Err(error) if has_code(&error, &UNKNOWN_MACHINE) => {}
                Err(error) => return Err(error),
            }
        }
        self.not_found.note(provider_ref, &self.clock)?;
        Ok(None)
    }

    async fn list(&self, label: (&str, &str)) -> Result<Vec<Machine>, ProviderError> {
        let mut machines = BTreeMap::new();
        for region in self.ec2.regions() {
            let found = self.tagged(region, label).await?;
            machines.extend(found.into_iter().map(|one| (one.id.clone(), one)));
        }
        Ok(machines.into_values().collect())
    }

    async fn terminate(
        &self,
        provider_ref: &str,
        session: u64,
    ) -> Result<Termination, ProviderError> {
        let change = Purpose::Change { session };
        let wanted = vec![("InstanceId.1".to_owned(), provider_ref.to_owned())];
        for region in self.regions_of(provider_ref) {
            match self.ec2.call(&region, "TerminateInstances", &wanted, change).await {
                Ok(Changed { instances_set }) => {
                    let ended = |state| state == MachineState::Terminated;
                    let mut states =
                        instances_set.items.iter().map(|one| one.current_state.state());
                    return Ok(if states.any(ended) {
                        Termination::Gone
                    } else {
                        Termination::Accepted
                    });
                }
                Err(error) if has_code(&error, &UNKNOWN_MACHINE) => {}
                Err(error) => return Err(error),
            }
        }
        self.not_found
            .note(provider_ref, &self.clock)
            .map_err(|error| ProviderError::Ambiguous(error.to_string()))?;
        Ok(Termination::NeverExisted)
    }

    async fn restart(&self, provider_ref: &str, session: u64) -> Result<Restart, ProviderError> {
        let change = Purpose::Change { session };
        // Check the state first, because EC2 may accept a reboot of a terminated instance.
        if !self.get(provider_ref).await?.is_some_and(|machine| machine.state.is_live()) {
            return Ok(Restart::NeverExisted);
        }
        let wanted = vec![("InstanceId.1".to_owned(), provider_ref.to_owned())];
        for region in self.regions_of(provider_ref) {
            match self.ec2.call(&region, "RebootInstances", &wanted, change).await {
                Ok(Done {}) => return Ok(Restart::Begun),
                Err(error) if has_code(&error, &UNKNOWN_MACHINE) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(Restart::NeverExisted)
    }

    async fn may_order(&self) -> Option<Result<(), ProviderError>> {
        let spec = OrderSpec { instance_type: "g5.xlarge".to_owned(), ..OrderSpec::default() };
        let terms = OrderTerms { spec, ..OrderTerms::default() };
        let region = self.ec2.regions().next()?.to_owned();
        let mut parameters = match self.launch.parameters("check", &region, &terms) {
            Ok(parameters) => parameters,
            Err(error) => return Some(Err(error)),
        };
        parameters.push(("DryRun".to_owned(), "true".to_owned()));
        let change = Purpose::Change { session: 0 };
        match self.ec2.call::<Done>(&region, "RunInstances", &parameters, change).await {
            // EC2 reports a successful dry run as this error.
            Err(error) if has_code(&error, &["DryRunOperation"]) => Some(Ok(())),
            Err(error) => Some(Err(error)),
            Ok(_) => Some(Err(ProviderError::Unanswered("EC2 ignored DryRun".to_owned()))),
        }
    }

    async fn set_labels(
        &self,
        provider_ref: &str,
        labels: &BTreeMap<String, String>,
    ) -> Result<(), ProviderError> {
        let region = match self.regions_of(provider_ref).as_slice() {
            [only] => only.clone(),
            _ => self.get(provider_ref).await?.map(|machine| machine.region).unwrap_or_default(),
        };
        super::tags::create(&self.ec2, &region, provider_ref, labels).await
    }

    async fn instance_types(&self) -> Result<Vec<InstanceType>, ProviderError> {
        let mut offers = Vec::new();
        for region in self.ec2.regions() {
            let mut next = String::new();
            for _ in 0..PAGE_LIMIT {
                let parameters = [
                    ("Filter.1.Name", "instance-type"),
                    ("Filter.1.Value.1", "p*"),
                    ("Filter.1.Value.2", "g*"),
                    ("MaxResults", TYPES_PAGE),
                    ("NextToken", &next),
                ];
                let given = parameters.into_iter().filter(|(_, value)| !value.is_empty());
                let given =
                    given.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
                let page: Types =
                    self.ec2.call(region, "DescribeInstanceTypes", &given, Purpose::Read).await?;
                let types = page.instance_type_set.items.into_iter();
                offers.extend(types.filter_map(|one| one.offer(region, &self.prices)));
                next = page.next_token;
                if next.is_empty() {
                    break;
                }
            }
        }
        Ok(merged(offers))
    }
}
