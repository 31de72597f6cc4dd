//! Texts about tokens and per-node secrets.

use super::macros::texts;
use crate::limits::{MAX_TOKEN_NAME_BYTES, MAX_TOKEN_POOLS, MAX_TOKENS};

texts! {
    token_limit_reached() => "the limit of {MAX_TOKENS} tokens is reached; revoke unused tokens";

    wrong_node_secret(node) =>
        "the secret is not valid for node {node}; its agent must register again";

    join_without_node_secret(name, id) =>
        "token {name} is a join token, but the agent of node {id} has no per-node secret; start \
         it with --state-dir";

    join_of_registered_node(id, name) =>
        "node {id} is already registered, and token {name} admits only new nodes; if the node \
         joined with a join token and its disk was replaced, run `navarch node reset {id}`";

    node_not_allowed_by_token(name, nodes, id) =>
        "token {name} admits only nodes that match {nodes}, and node {id} does not; use another \
         token";

    token_used_up(name) => "token {name} has no uses left; ask an admin to create a new token";

    instance_outside_token_scope(id, name) =>
        "node {id} belongs to an instance in a pool that token {name} does not cover; use a \
         token for that pool";

    pool_outside_token_scope(name, pools, id, pool) =>
        "token {name} admits nodes only to pool {pools}, but node {id} requested pool {pool}; \
         change --pool or use another token";

    no_node_secret(node) => "node {node} has no per-node secret; there is nothing to reset";

    invalid_node_secret_hash(length) =>
        "the hash of the node's secret has {length} bytes; send a 32-byte BLAKE3 hash";

    empty_token_id =>
        "cannot create a token with an empty id; set the id that follows `nvr_` in the token";

    duplicate_token_name(name) =>
        "token {name:?} already exists; to replace its secret, run `navarch token rotate {name}`";

    duplicate_token_id =>
        "a token with this id already exists; create the token again to get a new id";

    invalid_token_name(name) =>
        "{name:?} is not a valid token name; use 1 to {MAX_TOKEN_NAME_BYTES} bytes of letters, \
         digits and - _ . @";

    invalid_role(value) => "{value} is not a valid role; use viewer, operator, admin or join";

    join_terms_without_join_role =>
        "only a join token can have a node pattern or a limit on uses; omit them, or use the \
         join role";

    admin_token_with_pools =>
        "an admin token cannot be limited to pools; omit the pools, or use the viewer or \
         operator role";

    too_many_token_pools(count) =>
        "the token has {count} pools; the limit is {MAX_TOKEN_POOLS}; omit the pools to grant \
         access to all of them";

    token_expiry_in_past => "the token's expiry time is not in the future; set a later time";

    token_not_found(name) => "token {name:?} does not exist; `navarch token list` shows all tokens";
}
