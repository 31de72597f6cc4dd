use std::sync::Arc;

use navarch_proto::{api::TokenRole, fleet::TokenRecord};

use super::{
    model::{JoinTerms, OldSecret, Token},
    scope::Scope,
};
use crate::{
    codec::record::{RecordError, known},
    ids::PoolName,
    text::{SharedTexts, stored},
    time::{LogTime, ms_or_zero},
};

pub(crate) fn to_record(token: &Token) -> TokenRecord {
    let old = token.old;
    TokenRecord {
        id: token.id.to_string(),
        name: token.name.to_string(),
        role: token.role.into(),
        secret_hash: token.hash.to_vec().into(),
        old_secret_hash: old.map(|old| old.hash.to_vec()).unwrap_or_default().into(),
        old_until_ms: old.map_or(0, |old| old.until.as_ms()),
        expires_ms: ms_or_zero(token.expires_at),
        proof_until_ms: ms_or_zero(token.proof_until),
        created_ms: token.created_at.as_ms(),
        created_by: token.created_by.to_string(),
        secret_ms: token.secret_at.as_ms(),
        nodes: token.join.as_ref().map(|join| join.nodes.to_string()).unwrap_or_default(),
        uses_left: token.join.as_ref().and_then(|join| join.uses_left),
        pools: token.scope.pools().iter().map(ToString::to_string).collect(),
    }
}

pub(crate) fn from_record(
    record: &TokenRecord,
    texts: &mut SharedTexts,
) -> Result<Token, RecordError> {
    let hash = |bytes: &[u8]| {
        <[u8; 32]>::try_from(bytes).map_err(|_| {
            RecordError::Other(format!("the hash of token {:?} is not 32 bytes long", record.name))
        })
    };
    let old = match record.old_secret_hash.is_empty() {
        true => None,
        false => Some(OldSecret {
            hash: hash(&record.old_secret_hash)?,
            until: LogTime::from_ms(record.old_until_ms),
        }),
    };
    let pools = record.pools.iter().map(|name| PoolName::new(name)).collect::<Result<Vec<_>, _>>();
    Ok(Token {
        id: Arc::from(record.id.as_str()),
        name: stored(&record.name, usize::MAX),
        role: known("role", record.role)?,
        join: (record.role() == TokenRole::Join).then(|| JoinTerms {
            nodes: Arc::from(record.nodes.as_str()),
            uses_left: record.uses_left,
        }),
        hash: hash(&record.secret_hash)?,
        old,
        expires_at: LogTime::optional(record.expires_ms),
        proof_until: LogTime::optional(record.proof_until_ms),
        created_at: LogTime::from_ms(record.created_ms),
        secret_at: LogTime::from_ms(record.secret_ms.max(record.created_ms)),
        created_by: texts.share(&record.created_by),
        scope: Scope::new(pools.map_err(|error| RecordError::Other(error.to_string()))?),
    })
}
