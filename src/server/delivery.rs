//! The server addresses, CA and join key that new instances need to join this group.

use std::sync::Arc;

use navarch_cluster::Replica;
use navarch_config::{Reach, ReplicaConfig, reach};
use navarch_controllers::{AgentDelivery, SshAccess};
use navarch_host::FileLimit;
use navarch_provider::{join_key::JoinKey, user_data::GroupAddress};
use x509_parser::pem::Pem;

use super::Options;

/// Returns the settings with which agents on new instances find this group and authenticate.
pub(super) fn delivery(options: &Options, replica: &Replica) -> AgentDelivery {
    let replica = replica.clone();
    let servers = move || {
        let replicas = replica.status().replicas.into_iter();
        let addresses = replicas.map(|one| one.public_address);
        addresses.filter(|address| !address.is_empty()).map(with_scheme).collect()
    };
    let ca = private_ca(&options.config.replica).unwrap_or_default();
    let group = GroupAddress { servers: Arc::new(servers), ca: ca.into() };
    let key_is_local = options.plugins.extra.join_key.is_none();
    AgentDelivery {
        group: Some(group),
        join_key: join_key(options),
        key_is_local,
        set_up_fault: Some(SshAccess::system_fault),
    }
}

/// Adds `http://` to the address of a replica without TLS, because an agent otherwise sends it no
/// credential. The address of a replica with TLS has a scheme.
fn with_scheme(address: String) -> String {
    if address.contains("://") || reach(&address) == Reach::Loopback {
        return address;
    }
    format!("http://{address}")
}

/// Returns the key from which join credentials are derived. A single-replica group generates a
/// key if none is configured. Larger groups need the same file on every replica.
pub(super) fn join_key(options: &Options) -> Option<JoinKey> {
    let replica = &options.config.replica;
    let path = match &options.plugins.extra.join_key {
        Some(path) => path.clone(),
        None if replica.initial_replicas.len() > 1 => return None,
        None => {
            let directory = options.data_dir();
            let path = directory.join(navarch_provider::join_key::FILE);
            if !directory.is_dir() {
                return None;
            }
            if let Err(error) = JoinKey::make(&path) {
                tracing::warn!(path = %path.display(), %error, "failed to create the join key for new instances");
            }
            path
        }
    };
    match JoinKey::load(&path) {
        Ok(key) => Some(key),
        Err(error) => {
            tracing::error!(path = %path.display(), %error, "cluster.join_key cannot be used: new \
                instances cannot register with join credentials");
            None
        }
    }
}

/// Returns the private CA that agents must trust: the peer CA, if it also issued the API
/// certificate.
fn private_ca(replica: &ReplicaConfig) -> Option<String> {
    let (public, peers) = replica.public_tls.as_ref().zip(replica.tls.as_ref())?;
    let ca = String::from_utf8(FileLimit::DEFAULT.read(&peers.ca).ok()?).ok()?;
    is_issued_by(&FileLimit::DEFAULT.read(&public.cert).ok()?, ca.as_bytes()).then_some(ca)
}

/// Returns whether a CA in `authorities` issued the first certificate of `chain`. The file holds
/// two CAs during a rotation.
fn is_issued_by(chain: &[u8], authorities: &[u8]) -> bool {
    let Some((issuer, _)) = names(chain).next() else { return false };
    names(authorities).any(|(_, subject)| subject == issuer)
}

/// Returns the issuer and subject of each certificate in a PEM file.
fn names(file: &[u8]) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
    Pem::iter_from_buffer(file).map_while(Result::ok).filter_map(|pem| {
        let certificate = pem.parse_x509().ok()?;
        Some((certificate.issuer().as_raw().to_vec(), certificate.subject().as_raw().to_vec()))
    })
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, KeyPair};

    use super::*;

    #[test]
    fn certificate_issuer_is_compared_with_every_ca_in_the_bundle() {
        let [old, new] = ["old", "new"].map(|name| {
            let mut params = CertificateParams::default();
            params.distinguished_name.push(DnType::CommonName, name);
            params.self_signed(&KeyPair::generate().unwrap()).unwrap().pem()
        });
        assert!(is_issued_by(new.as_bytes(), format!("{old}{new}").as_bytes()));
        assert!(!is_issued_by(new.as_bytes(), old.as_bytes()));
    }
}
