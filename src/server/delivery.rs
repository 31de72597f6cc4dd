//! What new machines are told of this group.

use std::{fs, sync::Arc};

use navarch_cluster::Replica;
use navarch_config::ReplicaConfig;
use navarch_controllers::AgentDelivery;
use navarch_provider::{join_key::JoinKey, user_data::GroupAddress};
use x509_parser::pem::Pem;

use super::Options;

/// How the agents of new machines find this group, and are let in.
pub(super) fn delivery(options: &Options, replica: &Replica) -> AgentDelivery {
    let replica = replica.clone();
    let servers = move || {
        let replicas = replica.status().replicas.into_iter();
        let addresses = replicas.map(|one| one.public_address);
        addresses.filter(|address| !address.is_empty()).collect()
    };
    let ca = private_authority(&options.config.replica).unwrap_or_default();
    let group = GroupAddress { servers: Arc::new(servers), ca: ca.into() };
    let key_is_local = options.plugins.further.join_key.is_none();
    AgentDelivery { group: Some(group), join_key: join_key(options), key_is_local }
}

/// The group's key for the proofs of machines. A replica that is its whole group makes one by itself; others need the same file.
pub(super) fn join_key(options: &Options) -> Option<JoinKey> {
    let replica = &options.config.replica;
    let path = match &options.plugins.further.join_key {
        Some(path) => path.clone(),
        None if replica.initial_replicas.len() > 1 => return None,
        None => {
            let directory = options.data_dir.as_ref().unwrap_or(&replica.data_dir);
            let path = directory.join(navarch_provider::join_key::FILE);
            if !directory.is_dir() {
                return None;
            }
            if let Err(error) = JoinKey::make(&path) {
                tracing::warn!(path = %path.display(), %error, "there is no key to admit new machines by");
            }
            path
        }
    };
    match JoinKey::load(&path) {
        Ok(key) => Some(key),
        Err(error) => {
            tracing::error!(path = %path.display(), %error, "cluster.join_key cannot be used: new machines are not admitted by it");
            None
        }
    }
}

/// The authority that agents have to be told of: that of the replicas, if it signed the public certificate as well.
fn private_authority(replica: &ReplicaConfig) -> Option<String> {
    let (public, peers) = replica.public_tls.as_ref().zip(replica.tls.as_ref())?;
    let ca = fs::read_to_string(&peers.ca).ok()?;
    is_issued_by(&fs::read(&public.cert).ok()?, ca.as_bytes()).then_some(ca)
}

/// Whether one of `authorities` issued the first certificate of `chain`. There are two while the authority is changed.
fn is_issued_by(chain: &[u8], authorities: &[u8]) -> bool {
    let Some((issuer, _)) = names(chain).next() else { return false };
    names(authorities).any(|(_, subject)| subject == issuer)
}

/// The issuer and the subject of each certificate in a PEM file.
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

    /// Without it machines that are bought while the authority is changed would trust no replica.
    #[test]
    fn every_authority_of_the_file_counts() {
        let [old, new] = ["old", "new"].map(|name| {
            let mut params = CertificateParams::default();
            params.distinguished_name.push(DnType::CommonName, name);
            params.self_signed(&KeyPair::generate().unwrap()).unwrap().pem()
        });
        assert!(is_issued_by(new.as_bytes(), format!("{old}{new}").as_bytes()));
        assert!(!is_issued_by(new.as_bytes(), old.as_bytes()));
    }
}
