//! The network interfaces that give an instance type its full EFA bandwidth. Source: "Maximize
//! network bandwidth on Amazon EC2 instances with multiple network cards", EC2 user guide.

use super::{template::Card, wire::Network};
use crate::ProviderError;

const MAX_CARDS: u32 = 256;

/// Returns the network interfaces for an instance type, without their subnet and security groups.
pub(super) fn cards(instance_type: &str, network: &Network) -> Result<Vec<Card>, ProviderError> {
    let card = |network_card_index, device_index, kind: &str| Card {
        network_card_index,
        device_index,
        interface_type: kind.to_owned(),
        ..Card::default()
    };
    let (cards, adapters) =
        (network.maximum_network_cards, network.efa_info.maximum_efa_interfaces);
    if cards > MAX_CARDS {
        return Err(ProviderError::Invalid(format!(
            "EC2 reports {cards} network cards for {instance_type}, and the limit is {MAX_CARDS}; \
             use a `launch_template` instead of `efa`"
        )));
    }
    let indexes: Vec<u32> = match adapters {
        0 => {
            return Err(ProviderError::Invalid(format!(
                "EC2 reports no EFA support for {instance_type}; remove `efa`, or choose another type"
            )));
        }
        // Use only one network interface, so that EC2 can still assign a public IP address.
        1 => return Ok(vec![card(0, 0, "efa")]),
        // On p6e-gb200, each GPU is connected to four network cards but needs only one for full
        // bandwidth, so every fourth card gets an EFA interface.
        _ if instance_type.starts_with("p6e-gb200") => (1..cards).step_by(4).collect(),
        // If a type has more network cards than EFA interfaces, its first card has no EFA.
        _ => (cards.saturating_sub(adapters)..cards).collect(),
    };
    let adapters = indexes.into_iter().map(|index| card(index, u32::from(index == 0), "efa-only"));
    Ok([card(0, 0, "interface")].into_iter().chain(adapters).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn efa_interfaces_are_assigned_to_the_network_cards_of_the_instance_type() {
        let layout = |name: &str, count: u32, adapters: u32| {
            let mut network = Network { maximum_network_cards: count, ..Network::default() };
            network.efa_info.maximum_efa_interfaces = adapters;
            let place = |one: Card| format!("{}.{}", one.network_card_index, one.device_index);
            Ok::<_, ProviderError>(
                cards(name, &network)?.into_iter().map(place).collect::<Vec<_>>(),
            )
        };
        assert_eq!(layout("p4d.24xlarge", 4, 4).unwrap(), ["0.0", "0.1", "1.0", "2.0", "3.0"]);
        assert_eq!(layout("p6-b300.48xlarge", 17, 16).unwrap()[..3], ["0.0", "1.0", "2.0"]);
        assert_eq!(
            layout("p6e-gb200.36xlarge", 17, 16).unwrap(),
            ["0.0", "1.0", "5.0", "9.0", "13.0"]
        );
        assert_eq!(layout("g5.48xlarge", 1, 1).unwrap(), ["0.0"]);
        assert!(layout("p5", 257, 257).unwrap_err().to_string().contains("257 network cards"));
        assert!(layout("g5.xlarge", 1, 0).unwrap_err().to_string().contains("no EFA support"));
    }
}
