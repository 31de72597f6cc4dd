use std::{
    collections::{BTreeMap, HashMap},
    sync::{Mutex, PoisonError},
    time::Duration,
};

use async_trait::async_trait;
use navarch_host::Clock;
use navarch_proto::fleet::ProviderSpec;

use super::{
    conclude::{ENDED, MISMATCH, UNKNOWN_MACHINE},
    credentials::Credentials,
    ec2::{Ec2, Parameters, Purpose},
    launch::LaunchOptions,
    wire::{Changed, Done, Reservation, Reservations, Types},
};
use crate::{
    CallRate, InstanceType, Machine, MachineState, Order, OrderSpec, OrderTerms, Provider,
    ProviderError, Restart, Termination,
    cloud::{CloudOptions, LISTING_LAG, Unseen, is_older, merged},
    labels,
    registry::Environment,
};

/// Two launches a second, and five at once ("Request throttling for the Amazon EC2 API"); one less, as calls arrive unevenly.
const LAUNCHES: CallRate = CallRate { at_once: 4, interval: Duration::from_millis(500) };

/// An order is remembered for a day after its machine's end at least, so that none is sent again that is nearly as old. Source:
/// "Ensuring idempotency in Amazon EC2 API requests".
const OLDEST_ORDER: Duration = Duration::from_secs(20 * 3_600);

/// How long a new machine may not be seen. Source: "Eventual consistency in the Amazon EC2 API".
const UNSEEN_FOR: Duration = Duration::from_secs(300);

/// Machines and types in one page: the most that EC2 gives.
const PAGE: &str = "1000";
const TYPES_PAGE: &str = "100";
/// A listing of more pages is taken for one that never ends.
const PAGE_LIMIT: usize = 10_000;

/// An account at AWS, in some regions.
pub(crate) struct AwsProvider {
    ec2: Ec2,
    clock: Clock,
    launch: LaunchOptions,
    prices: BTreeMap<String, f64>,
    unseen: Unseen,
    /// Where machines are, by their ids.
    homes: Mutex<HashMap<String, String>>,
    /// Names that images give their disks.
    root_devices: Mutex<HashMap<String, String>>,
}

impl AwsProvider {
    pub(crate) fn new(
        spec: &ProviderSpec,
        environment: &Environment,
        (caller, clock): (&str, &Clock),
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
            return Err("it has no region; set `region: us-east-1` or another one".to_owned());
        }
        let credentials = Credentials::find(options, environment)?;
        let ec2 = Ec2::new(spec, &regions, credentials, (caller, clock));
        Ok(Self {
            ec2: ec2.map_err(|error| error.to_string())?,
            clock: clock.clone(),
            launch: LaunchOptions::new(options),
            prices: options.prices(),
            unseen: Unseen::new(UNSEEN_FOR),
            homes: Mutex::default(),
            root_devices: Mutex::default(),
        })
    }

    /// The region of an order: the one that it names, that of its zone, or the only one there is.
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
            ProviderError::Invalid(format!("region {named:?} is none of the provider's: {known}"))
        })
    }

    /// Machines that fit a filter, in one region.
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
                self.note_homes(&machines);
                return Ok(machines);
            }
        }
        Err(ProviderError::Unanswered(format!("the listing of {region} does not end")))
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

    fn note_homes(&self, machines: &[Machine]) {
        let mut homes = self.homes.lock().unwrap_or_else(PoisonError::into_inner);
        homes.extend(machines.iter().map(|one| (one.id.clone(), one.region.clone())));
        for machine in machines {
            self.unseen.seen(&machine.id);
        }
    }

    /// Where a machine may be: where it was seen, else everywhere.
    fn places(&self, id: &str) -> Vec<String> {
        let homes = self.homes.lock().unwrap_or_else(PoisonError::into_inner);
        match homes.get(id) {
            Some(region) => vec![region.clone()],
            None => self.ec2.regions().map(ToOwned::to_owned).collect(),
        }
    }

    /// What an order bought that cannot be sent again.
    async fn bought(
        &self,
        order: &Order,
        region: &str,
        why: &str,
    ) -> Result<Machine, ProviderError> {
        let found = self.tagged(region, (labels::INSTANCE, &order.instance_id)).await;
        let found = found.map_err(|error| ProviderError::Ambiguous(format!("{why}; {error}")))?;
        found.into_iter().next().ok_or_else(|| {
            ProviderError::Ambiguous(format!("{why}, and no machine bears its tag yet"))
        })
    }

    /// Adds the size of the disk, for which the image has to be asked once.
    async fn add_disk(
        &self,
        region: &str,
        parameters: &mut Parameters,
    ) -> Result<(), ProviderError> {
        let image = parameters.iter().find(|(name, _)| name == "ImageId");
        let Some((_, image)) = image.filter(|_| self.launch.has_disk()) else { return Ok(()) };
        let known = {
            let devices = self.root_devices.lock().unwrap_or_else(PoisonError::into_inner);
            devices.get(image).cloned()
        };
        let device = match known {
            Some(device) => device,
            None => {
                let device = self.root_device(region, image).await?;
                let mut devices = self.root_devices.lock().unwrap_or_else(PoisonError::into_inner);
                devices.insert(image.clone(), device.clone());
                device
            }
        };
        parameters.extend(self.launch.disk(&device));
        Ok(())
    }

    async fn root_device(&self, region: &str, image: &str) -> Result<String, ProviderError> {
        // Images that a parameter names are Ubuntu's or Amazon's, and the former have this one.
        const USUAL: &str = "/dev/sda1";
        if !image.starts_with("ami-") {
            return Ok(USUAL.to_owned());
        }
        let wanted = vec![("ImageId.1".to_owned(), image.to_owned())];
        let answer: super::wire::Images =
            self.ec2.call(region, "DescribeImages", &wanted, Purpose::Read).await.map_err(
                |error| {
                    match error {
                        // Nothing was ordered yet.
                        ProviderError::Unanswered(message) => ProviderError::Unreachable(message),
                        other => other,
                    }
                },
            )?;
        let image = answer.images_set.items.into_iter().next();
        Ok(image.map(|image| image.root_device_name).unwrap_or_else(|| USUAL.to_owned()))
    }
}

fn says(error: &ProviderError, codes: &[&str]) -> bool {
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
        if is_older(&order.instance_id, OLDEST_ORDER, &self.clock) {
            return self.bought(order, region, "the order is too old to be sent again").await;
        }
        let mut parameters = self.launch.parameters((&order.instance_id, region), &terms)?;
        self.add_disk(region, &mut parameters).await?;
        let answer = self.ec2.call(region, "RunInstances", &parameters, change).await;
        let answer: Reservation = match answer {
            Err(error) if says(&error, &[MISMATCH, ENDED]) => {
                // Its bytes changed since, as with another image, or its machine is gone again.
                return self.bought(order, region, "the order was carried out before").await;
            }
            answer => answer?,
        };
        let Some(instance) = answer.instances_set.items.into_iter().next() else {
            return Err(ProviderError::Ambiguous(
                "the launch was accepted without a machine".to_owned(),
            ));
        };
        let machine = instance.into_machine(region, &self.prices);
        self.note_homes(std::slice::from_ref(&machine));
        Ok(Machine { idempotency_key: order.instance_id.clone(), ..machine })
    }

    fn listing_lag(&self) -> Duration {
        LISTING_LAG
    }

    fn order_rate(&self) -> Option<CallRate> {
        Some(LAUNCHES)
    }

    async fn get(&self, provider_ref: &str) -> Result<Option<Machine>, ProviderError> {
        for region in self.places(provider_ref) {
            let wanted = vec![("InstanceId.1".to_owned(), provider_ref.to_owned())];
            match self.describe(&region, wanted).await {
                Ok(machines) => {
                    if let Some(machine) = machines.into_iter().find(|one| one.id == provider_ref) {
                        return Ok(Some(machine));
                    }
                }
                Err(error) if says(&error, &UNKNOWN_MACHINE) => {}
                Err(error) => return Err(error),
            }
        }
        self.unseen.note(provider_ref, &self.clock)?;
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
        for region in self.places(provider_ref) {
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
                Err(error) if says(&error, &UNKNOWN_MACHINE) => {}
                Err(error) => return Err(error),
            }
        }
        self.unseen
            .note(provider_ref, &self.clock)
            .map_err(|error| ProviderError::Ambiguous(error.to_string()))?;
        Ok(Termination::NeverExisted)
    }

    async fn restart(&self, provider_ref: &str, session: u64) -> Result<Restart, ProviderError> {
        let change = Purpose::Change { session };
        // EC2 may take the order for a machine that is gone, and a person would wait for it.
        if !self.get(provider_ref).await?.is_some_and(|machine| machine.state.is_live()) {
            return Ok(Restart::NeverExisted);
        }
        let wanted = vec![("InstanceId.1".to_owned(), provider_ref.to_owned())];
        for region in self.places(provider_ref) {
            match self.ec2.call(&region, "RebootInstances", &wanted, change).await {
                Ok(Done {}) => return Ok(Restart::Begun),
                Err(error) if says(&error, &UNKNOWN_MACHINE) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(Restart::NeverExisted)
    }

    async fn may_order(&self) -> Option<Result<(), ProviderError>> {
        let spec = OrderSpec { instance_type: "g5.xlarge".to_owned(), ..OrderSpec::default() };
        let terms = OrderTerms { spec, ..OrderTerms::default() };
        let region = self.ec2.regions().next()?.to_owned();
        let mut parameters = match self.launch.parameters(("check", &region), &terms) {
            Ok(parameters) => parameters,
            Err(error) => return Some(Err(error)),
        };
        parameters.push(("DryRun".to_owned(), "true".to_owned()));
        let change = Purpose::Change { session: 0 };
        match self.ec2.call::<Done>(&region, "RunInstances", &parameters, change).await {
            // Its way to say yes.
            Err(error) if says(&error, &["DryRunOperation"]) => Some(Ok(())),
            Err(error) => Some(Err(error)),
            Ok(_) => Some(Err(ProviderError::Unanswered("it does not know DryRun".to_owned()))),
        }
    }

    async fn set_labels(
        &self,
        provider_ref: &str,
        labels: &BTreeMap<String, String>,
    ) -> Result<(), ProviderError> {
        let region = match self.places(provider_ref).as_slice() {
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
