//! Certificate pinning, for devices whose self-signed certificates have no usable host name.

use std::sync::Arc;

use rustls::{
    ClientConfig, DigitallySignedStruct, Error, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature},
    pki_types::{CertificateDer, ServerName, UnixTime},
};

#[derive(Debug)]
struct Pinned {
    fingerprint: String,
    algorithms: WebPkiSupportedAlgorithms,
}

pub(super) fn tls(fingerprint: String) -> Result<ClientConfig, String> {
    let provider = navarch_host::crypto_provider();
    let verifier = Pinned { fingerprint, algorithms: provider.signature_verification_algorithms };
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?;
    let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
    Ok(builder.with_no_client_auth())
}

impl ServerCertVerifier for Pinned {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let actual = hex::encode(ring::digest::digest(&ring::digest::SHA256, certificate).as_ref());
        if actual == self.fingerprint {
            return Ok(ServerCertVerified::assertion());
        }
        let expected = &self.fingerprint;
        Err(Error::General(format!(
            "the certificate has fingerprint {actual}, not the pinned {expected}"
        )))
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
    use rustls::{ServerConfig, pki_types::PrivateKeyDer};
    use tokio::io::duplex;
    use tokio_rustls::{TlsAcceptor, TlsConnector};

    use super::*;

    #[tokio::test]
    async fn self_signed_ca_certificate_without_a_host_name_is_accepted_only_if_it_is_pinned() {
        let (key, mut params) = (KeyPair::generate().unwrap(), CertificateParams::default());
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let certificate = params.self_signed(&key).unwrap().der().clone();
        let right = hex::encode(ring::digest::digest(&ring::digest::SHA256, &certificate).as_ref());
        let server = ServerConfig::builder_with_provider(navarch_host::crypto_provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![certificate], PrivateKeyDer::Pkcs8(key.serialize_der().into()));
        let server = TlsAcceptor::from(Arc::new(server.unwrap()));
        for fingerprint in [right.clone(), "0".repeat(64)] {
            let client = TlsConnector::from(Arc::new(tls(fingerprint.clone()).unwrap()));
            let ((near, far), name) = (duplex(1 << 16), "10.1.0.8".try_into().unwrap());
            match tokio::join!(client.connect(name, near), server.accept(far)).0 {
                Ok(_) => assert_eq!(fingerprint, right),
                Err(error) => assert!(fingerprint != right && error.to_string().contains(&right)),
            }
        }
    }
}
