use std::sync::Arc;

use navarch_fleet::{
    BackoffKey, FleetState, LaunchPlace, LogTime, Offering, ProviderName, boot_disk, launch_options,
};
use navarch_proto::fleet::{BootDisk, PoolProvider, PoolSpec, ProviderSpec};

use super::{PlacementState, Reading, obstacle};
use crate::{
    OrderSpec, OrderTerms,
    cloud::CloudOptions,
    drift::{is_spot, is_zone_of, known_types, lacks_zone, regions},
    labels,
};

/// The launch option that marks a zone as chosen by Navarch instead of configured, so that a launch
/// template may override it.
pub(crate) const OPTIONAL_ZONE: &str = "optional_zone";

/// One location where a pool's next machine can be launched.
#[derive(Clone)]
pub struct Place<'a> {
    /// The pool's configuration.
    pub pool: &'a PoolSpec,
    /// The pool's settings for this provider.
    pub entry: &'a PoolProvider,
    /// The provider's configuration.
    pub provider: &'a ProviderSpec,
    /// The region. Empty lets the provider choose.
    pub region: String,
    /// The zone. Empty lets the provider choose.
    pub zone: String,
    /// The instance type as the fleet records it, which includes a marker for spot instances.
    pub instance_type: String,
    /// The provider's name for the instance type.
    pub native_type: &'a str,
    /// Whether the capacity reservation of the pool's provider entry is known to be full, or the
    /// zone had no room for the pool's launch group.
    pub is_full: bool,
}

/// Why a pool has no region or zone to launch in at one of its providers.
#[derive(Debug, PartialEq, Eq)]
pub enum NoPlace {
    /// The provider needs a zone, but has listed none that offers the instance type.
    NoZoneOffered,
    /// None of the pool's zones is in the regions that the pool uses at this provider.
    ZonesOutsideRegions,
    /// The reservation or the pool's `single_zone` setting excludes this provider entry. The string
    /// gives the reason.
    Excluded(String),
}

/// The inputs that determine the regions and zones in which a pool can launch at one provider.
pub struct Places<'a> {
    /// The pool's configuration.
    pub pool: &'a PoolSpec,
    /// The pool's settings for this provider.
    pub entry: &'a PoolProvider,
    /// The provider's configuration.
    pub provider: &'a ProviderSpec,
    /// The provider's name for the instance type.
    pub native_type: &'a str,
    /// The state of the pool's capacity reservation at this provider, if it has been fetched.
    pub reading: Option<Arc<Reading>>,
}

impl<'a> Places<'a> {
    /// Returns the launch locations in the order in which to try them. `offered` lists the zones of
    /// a region that have the instance type.
    ///
    /// # Errors
    /// Fails if there is none.
    pub fn list(
        &self,
        placement: &PlacementState,
        now: LogTime,
        offered: impl Fn(&str) -> Vec<String>,
    ) -> Result<Vec<Place<'a>>, NoPlace> {
        let Self { pool, entry, provider, native_type, .. } = *self;
        let reserved = self.reserved_zones(now)?;
        let mut zones = Vec::new();
        for region in regions(pool, entry, provider) {
            let (found, is_fixed) = self.zones_in(region, reserved.as_deref(), placement, &offered);
            zones.extend(found.into_iter().map(|zone| (region.clone(), zone, is_fixed)));
        }
        if zones.is_empty() {
            return Err(match reserved {
                Some(zones) => NoPlace::Excluded(format!(
                    "reservation {} is in {}, outside the pool's regions and zones",
                    entry.reservation,
                    zones.join(", ")
                )),
                None if pool.zones.is_empty() => NoPlace::NoZoneOffered,
                None => NoPlace::ZonesOutsideRegions,
            });
        }
        let zones = placement.keep_together(provider, zones).map_err(NoPlace::Excluded)?;
        let is_full = self.reading.as_ref().is_some_and(|one| placement.is_full(entry, one));
        let types = known_types(entry, native_type, placement.on_demand(&entry.name));
        let places = types.iter().flat_map(|instance_type| {
            zones.iter().cloned().map(|(region, zone)| {
                let instance_type = instance_type.clone();
                let is_full = is_full || placement.has_left(&entry.name, &region, &zone);
                Place { pool, entry, provider, region, zone, instance_type, native_type, is_full }
            })
        });
        Ok(places.collect())
    }

    /// Returns the zones in which the pool's capacity reservation accepts launches, or `None` if
    /// they are unknown.
    fn reserved_zones(&self, now: LogTime) -> Result<Option<Vec<String>>, NoPlace> {
        let Some(reading) = &self.reading else { return Ok(None) };
        let (mut zones, mut why) = (Vec::new(), None);
        for reservation in &reading.found {
            match obstacle(reservation, self.entry, self.native_type, now) {
                None => zones.push(reservation.zone.clone()),
                found => why = found,
            }
        }
        match why.filter(|_| zones.is_empty()) {
            Some(why) => Err(NoPlace::Excluded(why)),
            None => Ok(Some(zones).filter(|zones| !zones.iter().any(String::is_empty))),
        }
    }

    /// Returns the zones to try in a region, and whether the configuration or a capacity
    /// reservation requires those zones.
    fn zones_in(
        &self,
        region: &str,
        reserved: Option<&[String]>,
        placement: &PlacementState,
        offered: impl Fn(&str) -> Vec<String>,
    ) -> (Vec<String>, bool) {
        let Self { pool, provider, .. } = *self;
        let is_allowed = |zone: &String| {
            is_zone_of(provider, region, zone)
                && (pool.zones.is_empty() || pool.zones.contains(zone))
        };
        if let Some(named) = reserved.or(Some(&pool.zones[..]).filter(|zones| !zones.is_empty())) {
            let mut zones: Vec<_> = named.iter().filter(|zone| is_allowed(zone)).cloned().collect();
            zones.sort_by_key(|zone| (placement.avoids(zone), placement.machines_in(zone)));
            return (zones, true);
        }
        if !provider.zone.is_empty() && is_allowed(&provider.zone) {
            return (vec![provider.zone.clone()], true);
        }
        let mut zones: Vec<_> =
            CloudOptions(provider).map("subnets").into_keys().filter(is_allowed).collect();
        zones.sort_by_key(|zone| placement.avoids(zone));
        if lacks_zone(pool, provider) {
            zones = offered(region);
            // Successive launches rotate through the zones.
            let turn = placement.count.checked_rem(zones.len() as u64).unwrap_or(0);
            zones.rotate_left(usize::try_from(turn).unwrap_or(0));
        } else if zones.is_empty() {
            zones.push(String::new());
        }
        (zones, false)
    }
}

impl Place<'_> {
    /// Returns the launch request's purchasing option, which is empty for on-demand. A provider
    /// entry for spot instances can also launch on-demand instances.
    pub fn market(&self) -> &str {
        match self.entry.market.as_str() {
            "spot" if !is_spot(&self.instance_type) => "",
            market => market,
        }
    }

    /// Returns the key under which launch failures at this location are tracked, or `None` if the
    /// provider name is invalid.
    pub fn launch(&self) -> Option<LaunchPlace> {
        Some(LaunchPlace {
            provider: ProviderName::new(&self.entry.name).ok()?,
            region: self.region.as_str().into(),
            zone: self.zone.as_str().into(),
            instance_type: self.instance_type.as_str().into(),
        })
    }

    /// Returns the key under which rejected launch requests at this location are tracked, or `None`
    /// if the provider name is invalid.
    pub fn offering(&self) -> Option<Offering> {
        let LaunchPlace { provider, region, zone, instance_type } = self.launch()?;
        let key = BackoffKey { provider, region, instance_type };
        let (market, reservation) = (self.market().into(), self.entry.reservation.as_str().into());
        Some(Offering { key, zone, market, reservation, pool: self.pool.name.as_str().into() })
    }

    /// Returns the launch request for a machine at this location.
    pub fn terms(
        &self,
        (fleet, cluster_id): (&FleetState, &str),
        instance_id: &str,
        user_data: String,
    ) -> OrderTerms {
        let pool = self.pool;
        let mut labels = pool.labels.clone();
        labels.insert(labels::CLUSTER.to_owned(), cluster_id.to_owned());
        labels.insert(labels::POOL.to_owned(), pool.name.clone());
        labels.insert(labels::INSTANCE.to_owned(), instance_id.to_owned());
        labels.insert(labels::PROVIDER.to_owned(), self.entry.name.clone());
        if fleet.restored_ms() > 0 {
            labels.insert(labels::RESTORED.to_owned(), fleet.restored_ms().to_string());
        }
        let spec = OrderSpec {
            name: instance_id.to_owned(),
            instance_type: self.native_type.to_owned(),
            region: self.region.clone(),
            zone: self.zone.clone(),
            ssh_keys: pool.ssh_keys.clone(),
            labels,
            user_data,
        };
        let BootDisk { image, size_gb, r#type: disk_type } = boot_disk(pool, self.entry);
        let mut options = launch_options(pool, self.entry, self.provider);
        let is_free = pool.zones.is_empty()
            && self.provider.zone.is_empty()
            && self.entry.reservation.is_empty();
        if is_free && options.contains_key("launch_template") {
            options.insert(OPTIONAL_ZONE.to_owned(), "true".to_owned());
        }
        OrderTerms {
            spec,
            market: self.market().to_owned(),
            reservation: self.entry.reservation.clone(),
            image,
            disk_gb: (size_gb > 0).then_some(size_gb),
            disk_type,
            options,
        }
    }
}

#[cfg(test)]
#[path = "place_test.rs"]
mod tests;
