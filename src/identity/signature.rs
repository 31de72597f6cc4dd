//! Checks a token's signature with `jsonwebtoken`, using `ring` as its crypto backend.

use jsonwebtoken::{
    Algorithm, DecodingKey, DecodingKeyKind, Validation,
    crypto::{CryptoProvider, JwtVerifier, KeyUtils},
    errors::ErrorKind,
    jwk::Jwk,
    signature,
};
use ring::signature::{self as ring_signature, RsaPublicKeyComponents, UnparsedPublicKey};
use serde_json::Value;
use tonic::Status;

static RING: CryptoProvider = CryptoProvider {
    signer_factory: |_, _| Err(ErrorKind::UnsupportedAlgorithm.into()),
    verifier_factory: |algorithm, key| {
        Ok(Box::new(Key { algorithm: *algorithm, key: key.clone() }))
    },
    key_utils: KeyUtils::new_unimplemented(),
};

/// A provider's public key. The key decides the algorithm, never the token (RFC 8725, 3.1).
pub(crate) struct Key {
    algorithm: Algorithm,
    key: DecodingKey,
}

impl Key {
    /// Parses a JSON Web Key. Returns `None` if it is not a signing key or has an unsupported type.
    pub(crate) fn from_jwk(jwk: &Value) -> Option<Self> {
        let algorithm = match (jwk["kty"].as_str()?, jwk["crv"].as_str(), jwk["alg"].as_str()) {
            ("RSA", _, None | Some("RS256")) => Algorithm::RS256,
            ("EC", Some("P-256"), None | Some("ES256")) => Algorithm::ES256,
            ("OKP", Some("Ed25519"), None | Some("EdDSA")) => Algorithm::EdDSA,
            _ => return None,
        };
        let key = DecodingKey::from_jwk(&serde_json::from_value::<Jwk>(jwk.clone()).ok()?).ok()?;
        jwk["use"]
            .as_str()
            .is_none_or(|purpose| purpose == "sig")
            .then_some(Self { algorithm, key })
    }
}

impl JwtVerifier for Key {
    fn algorithm(&self) -> Algorithm {
        self.algorithm
    }
}

impl signature::Verifier<Vec<u8>> for Key {
    fn verify(&self, message: &[u8], signed: &Vec<u8>) -> Result<(), signature::Error> {
        let result = match (self.algorithm, self.key.kind()) {
            (Algorithm::RS256, DecodingKeyKind::RsaModulusExponent { n, e }) => {
                // Some libraries prefix an RSA key's modulus with a zero byte (RFC 7518, 6.3.1.1).
                let key = RsaPublicKeyComponents { n: n.trim_prefix(&[0]), e };
                key.verify(&ring_signature::RSA_PKCS1_2048_8192_SHA256, message, signed)
            }
            (Algorithm::ES256, DecodingKeyKind::SecretOrDer(key)) => {
                UnparsedPublicKey::new(&ring_signature::ECDSA_P256_SHA256_FIXED, key)
                    .verify(message, signed)
            }
            (Algorithm::EdDSA, DecodingKeyKind::SecretOrDer(key)) => {
                UnparsedPublicKey::new(&ring_signature::ED25519, key).verify(message, signed)
            }
            _ => Err(ring::error::Unspecified),
        };
        result.map_err(|_| signature::Error::new())
    }
}

/// Returns the token's claims, or `None` if none of the keys signed it.
pub(crate) fn verify(token: &str, keys: &[Key]) -> Result<Option<Value>, Status> {
    // An embedding application may already have installed its own crypto provider.
    if CryptoProvider::try_get_default().is_none() {
        let _ = RING.install_default();
    }
    let algorithm = jsonwebtoken::decode_header(token).map(|header| header.alg);
    let Ok(algorithm @ (Algorithm::RS256 | Algorithm::ES256 | Algorithm::EdDSA)) = algorithm else {
        return Err(Status::unauthenticated(
            "the ID token is not a JWT that is signed with RS256, ES256 or EdDSA",
        ));
    };
    // Expiry and audience are checked by the `claims` module instead of the JWT library, because
    // that module uses the replica's clock and reports the mismatched values.
    let mut validation = Validation::new(algorithm);
    (validation.validate_exp, validation.validate_aud) = (false, false);
    validation.required_spec_claims.clear();
    let mut keys = keys.iter().filter(|key| key.algorithm == algorithm);
    Ok(keys
        .find_map(|key| jsonwebtoken::decode(token, &key.key, &validation).ok())
        .map(|data| data.claims))
}
