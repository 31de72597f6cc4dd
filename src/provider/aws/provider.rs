use std::{
    collections::{BTreeMap, HashMap},
    time::Duration,
};

use async_trait::async_trait;
use navarch_host::Mutex;
use navarch_proto::fleet::ProviderSpec;

use super::{
    chain::Chain,
    credentials::Credentials,
    ec2::{Ec2, Parameters, Purpose, parameters},
    errors::{ENDED, MISMATCH, UNKNOWN_MACHINE, has_code},
    request::Requests,
    reservations,
    terminations::Terminations,
    topology,
    wire::{Done, Instance, Reservation, Reservations, Types},
};
use crate::{
    CallRate, InstanceType, Machine, MachineEnd, MachineLocation, Order, OrderCheck, OrderSpec,
    OrderTerms, Provider, ProviderError, Restart, Termination,
    cloud::{Caller, CloudOptions, LISTING_LAG, NotFoundTracker, Services, is_older, merged},
    environment::Environment,
    labels,
    stopped::StoppedMachines,
};

/// EC2's launch rate limit is two per second with a burst of five ("Request throttling for the
/// Amazon EC2 API"). The burst is reduced by one because calls arrive unevenly.
const LAUNCHES: CallRate = CallRate { at_once: 4, interval: Duration::from_millis(500) };

/// Maximum age of a launch request that may be resent. EC2 keeps a client token for at least a day
/// after its instance terminates. Source: "Ensuring idempotency in Amazon EC2 API requests".
const MAX_REQUEST_AGE: Duration = Duration::from_secs(20 * 3_600);

/// How long a new instance may be invisible ("Eventual consistency in the Amazon EC2 API").
const NOT_FOUND_GRACE: Duration = Duration::from_secs(300);

/// The page sizes for listing instances and instance types. At EC2's maximum of 1,000 instances,
/// with 32 network cards each, a response may be too large.
const PAGE: &str = "200";
const TYPES_PAGE: &str = "100";
/// Maximum number of pages per listing, as a guard against endless pagination.
const PAGE_LIMIT: usize = 10_000;

/// The provider for one AWS account in a set of regions.
pub(crate) struct AwsProvider {
    pub(super) ec2: Ec2,
    pub(super) services: Services,
    pub(super) environment: Environment,
    pub(super) requests: Requests,
    terminations: Terminations,
    not_found: NotFoundTracker,
    /// Cache of each machine's region, by machine ID.
    locations: Mutex<HashMap<String, String>>,
    stopped: StoppedMachines,
}

/// Returns the regions that an `aws` provider's `regions` and `region` name. If there are none, the
/// provider uses the region of its environment.
pub fn configured_aws_regions(spec: &ProviderSpec) -> Vec<String> {
    let mut regions = CloudOptions(spec).list("regions");
    if !spec.region.is_empty() && !regions.contains(&spec.region) {
        regions.push(spec.region.clone());
    }
    regions
}

impl AwsProvider {
    pub(crate) fn new(
        spec: &ProviderSpec,
        environment: &Environment,
        caller: Caller<'_>,
    ) -> Result<Self, String> {
        let options = CloudOptions(spec);
        let mut regions = configured_aws_regions(spec);
        let environment_region =
            environment("AWS_REGION").or_else(|| environment("AWS_DEFAULT_REGION"));
        if regions.is_empty() {
            regions.extend(environment_region.filter(|region| !region.is_empty()));
        }
        let Some(first) = regions.first().cloned() else {
            return Err("no region is configured; set e.g. `region: us-east-1`".to_owned());
        };
        let services = Services::new(spec, caller);
        let chain = Chain::new(services.clone(), environment.clone(), first)?;
        let ec2 = Ec2::new(spec, &regions, Credentials::new(chain, caller.clock.clone()), caller);
        Ok(Self {
            ec2: ec2.map_err(|error| error.to_string())?,
            services,
            environment: environment.clone(),
            requests: Requests::new(options),
            terminations: Terminations::default(),
            not_found: NotFoundTracker::new(NOT_FOUND_GRACE),
            locations: Mutex::default(),
            stopped: StoppedMachines::default(),
        })
    }

    fn options(&self) -> CloudOptions<'_> {
        CloudOptions(&self.services.spec)
    }

    /// Returns all machines in one region that match a filter.
    async fn describe(
        &self,
        region: &str,
        wanted: Parameters,
    ) -> Result<Vec<Machine>, ProviderError> {
        let instances = self.instances(region, wanted).await?.into_iter();
        let instances =
            instances.inspect(|one| self.stopped.record(&one.instance_id, one.is_stopped()));
        let machines: Vec<_> =
            instances.map(|one| one.into_machine(region, self.options())).collect();
        self.cache_regions(&machines);
        Ok(machines)
    }

    pub(super) async fn instances(
        &self,
        region: &str,
        wanted: Parameters,
    ) -> Result<Vec<Instance>, ProviderError> {
        let mut instances = Vec::new();
        let mut next = String::new();
        for _ in 0..PAGE_LIMIT {
            let mut parameters = wanted.clone();
            if !next.is_empty() {
                parameters.push(("NextToken".to_owned(), next));
            }
            let answer: Reservations =
                self.ec2.call(region, "DescribeInstances", &parameters, Purpose::Read).await?;
            let reservations = answer.reservation_set.items.into_iter();
            instances.extend(reservations.flat_map(|one| one.instances_set.items));
            next = answer.next_token;
            if next.is_empty() {
                return Ok(instances);
            }
        }
        Err(ProviderError::Unanswered(format!(
            "cannot list all EC2 instances: the list for {region} has too many pages"
        )))
    }

    fn cache_regions(&self, machines: &[Machine]) {
        let mut locations = self.locations.lock();
        locations.extend(machines.iter().map(|one| (one.id.clone(), one.region.clone())));
        for machine in machines {
            self.not_found.seen(&machine.id);
        }
    }

    /// Returns the regions to search for a machine: its cached region, or else all regions.
    fn regions_of(&self, id: &str) -> Vec<String> {
        let locations = self.locations.lock();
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
        let found = self.describe(region, tagged((labels::INSTANCE, &order.instance_id))).await;
        let found = found.map_err(|error| ProviderError::Ambiguous(format!("{why}; {error}")))?;
        found.into_iter().next().ok_or_else(|| {
            ProviderError::Ambiguous(format!(
                "{why}, but EC2 does not list a machine for this launch yet"
            ))
        })
    }
}

/// Returns the parameters that select the instances with a tag.
pub(super) fn tagged((name, value): (&str, &str)) -> Parameters {
    let name = format!("tag:{name}");
    parameters([("Filter.1.Name", &name), ("Filter.1.Value.1", value), ("MaxResults", PAGE)])
}

#[async_trait]
impl Provider for AwsProvider {
    async fn order(&self, order: &Order, session: u64) -> Result<Machine, ProviderError> {
        let change = Purpose::Change { session };
        let terms = OrderTerms::of(order)?;
        let region = self.region(&terms)?;
        if is_older(&order.instance_id, MAX_REQUEST_AGE, &self.services.clock) {
            let why = "the launch is too old to resend without risking a duplicate";
            return self.find_launched(order, region, why).await;
        }
        let (parameters, _) = self.run_parameters(&order.instance_id, region, &terms).await?;
        let answer = self.ec2.call(region, "RunInstances", &parameters, change).await;
        let answer: Reservation = match answer {
            Err(error) if has_code(&error, &[MISMATCH, ENDED]) => {
                // EC2 has already launched an instance for this client token. Since then, the
                // request has changed (for example, a new AMI) or the instance has terminated.
                return self.find_launched(order, region, "the launch already succeeded").await;
            }
            answer => answer?,
        };
        let Some(instance) = answer.instances_set.items.into_iter().next() else {
            return Err(ProviderError::Ambiguous(
                "the launch was accepted, but no machine was returned".to_owned(),
            ));
        };
        let mut machine = instance.into_machine(region, self.options());
        if !terms.billed_market().is_empty() {
            machine.price_per_hour =
                self.options().price(&terms.spec.instance_type, terms.billed_market());
        }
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
        self.not_found.note(provider_ref, &self.services.clock)?;
        Ok(None)
    }

    async fn list(&self, label: (&str, &str)) -> Result<Vec<Machine>, ProviderError> {
        let mut machines = BTreeMap::new();
        for region in self.ec2.regions() {
            let found = self.describe(region, tagged(label)).await?;
            machines.extend(found.into_iter().map(|one| (one.id.clone(), one)));
        }
        Ok(machines.into_values().collect())
    }

    async fn terminate(
        &self,
        provider_ref: &str,
        session: u64,
    ) -> Result<Termination, ProviderError> {
        for region in self.regions_of(provider_ref) {
            match self.terminations.terminate(&self.ec2, &region, provider_ref, session).await {
                Err(error) if has_code(&error, &UNKNOWN_MACHINE) => {}
                result => return result,
            }
        }
        self.not_found
            .note(provider_ref, &self.services.clock)
            .map_err(|error| ProviderError::Ambiguous(error.to_string()))?;
        Ok(Termination::NeverExisted)
    }

    fn scaling_groups(&self) -> Option<&dyn crate::ScalingGroups> {
        Some(self)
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
        let (instance_type, region) =
            ("g5.xlarge".to_owned(), self.ec2.regions().next()?.to_owned());
        let spec = OrderSpec { instance_type, region, ..OrderSpec::default() };
        Some(self.dry_run(&Order::new("check", &spec)).await.map(drop))
    }

    async fn check_order(&self, order: &Order) -> Option<Result<OrderCheck, ProviderError>> {
        Some(self.dry_run(order).await)
    }

    async fn identity(&self) -> Option<Result<String, ProviderError>> {
        Some(self.caller(self.ec2.regions().next()?).await)
    }

    async fn reservations(&self, id: &str) -> Result<Vec<crate::Reservation>, ProviderError> {
        // A reservation given as an ARN is not looked up, because an ARN names a group of
        // reservations that may span several zones.
        if id.starts_with("arn:") {
            return Ok(Vec::new());
        }
        for region in self.ec2.regions() {
            if let Some(found) = reservations::read(&self.ec2, region, id).await? {
                return Ok(vec![found]);
            }
        }
        Err(ProviderError::Invalid(format!(
            "reservation {id} was not found in the provider's regions"
        )))
    }

    async fn machine_ends(&self, label: (&str, &str)) -> Result<Vec<MachineEnd>, ProviderError> {
        let mut ends = Vec::new();
        for region in self.ec2.regions() {
            let instances = self.instances(region, tagged(label)).await?;
            ends.extend(reservations::ends(&self.ec2, region, &instances).await?);
        }
        Ok(ends)
    }

    fn is_stopped(&self, provider_ref: &str) -> bool {
        self.stopped.contains(provider_ref)
    }

    fn has_topology(&self) -> bool {
        true
    }

    async fn locations(
        &self,
        _: (&str, &str),
        machines: &[&str],
    ) -> Result<Vec<MachineLocation>, ProviderError> {
        let mut found = Vec::new();
        for region in self.ec2.regions() {
            let mut ids = machines.to_vec();
            ids.retain(|id| self.regions_of(id).iter().any(|one| one == region));
            found.extend(topology::locations(&self.ec2, region, &ids).await?);
        }
        Ok(found)
    }

    async fn end_reason(&self, provider_ref: &str) -> Option<ProviderError> {
        let region = self.regions_of(provider_ref).into_iter().next()?;
        let found = self.instances(&region, parameters([("InstanceId.1", provider_ref)])).await;
        found.ok()?.iter().find(|one| one.instance_id == provider_ref)?.end_reason()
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
                offers.extend(types.filter_map(|one| one.offer(region, self.options())));
                next = page.next_token;
                if next.is_empty() {
                    break;
                }
            }
        }
        Ok(merged(offers))
    }
}
