//! Released texts about tokens and per-node secrets. Never edit them.

use crate::{
    limits::{MAX_TOKEN_NAME_BYTES, MAX_TOKEN_POOLS, MAX_TOKENS},
    wording::macros::texts,
};

texts! {
    token_limit_reached() =>
        "there are {MAX_TOKENS} tokens, which is the limit; revoke what nobody uses";

    wrong_node_secret(node) =>
        "node {} does not speak with that secret; its agent registers again", node;

    join_without_node_secret(name, id) =>
        "token {name} is to join with, and the agent of node {id} brings no secret of its own; \
         start it with --state-dir";

    join_of_registered_node(id, name) =>
        "node {id} is known already, and token {name} lets in new ones only; if it joined with \
         such a token and its disk is new: `navarch node reset {id}`";

    node_not_allowed_by_token(name, nodes, id) =>
        "token {name} lets in nodes {}, and this one is {id}", nodes;

    token_used_up(name) => "token {name} is used up; an admin makes another one";

    instance_outside_token_scope(id, name) =>
        "{id} is the machine of an instance that token {name} has nothing to do with";

    pool_outside_token_scope(name, pools, id, pool) =>
        "token {name} lets nodes into pool {} only, and {id} names {pool}", pools;

    no_node_secret(node) => "node {} has no secret of its own; there is nothing to reset", node;

    invalid_node_secret_hash(length) => "{} bytes are no BLAKE3 hash", length;

    empty_token_id => "the token's id is empty; give the public part of its secret";

    duplicate_token_name(name) =>
        "there is a token {name:?} already; `navarch token rotate {name}` gives it another secret";

    duplicate_token_id => "there is a token of that id already; make another secret";

    invalid_token_name(name) =>
        "{name:?} is no name of a token; take 1 to {MAX_TOKEN_NAME_BYTES} bytes of letters, \
         digits and - _ . @";

    invalid_role(value) => "{value} is no role; give viewer, operator, admin or join";

    join_terms_without_join_role => "only a token of role join names nodes and how many may join";

    admin_token_with_pools =>
        "an admin is one of the whole group; leave the pools out, or give viewer or operator";

    too_many_token_pools(count) =>
        "the token names {} pools, and {MAX_TOKEN_POOLS} is the limit; without any it admits to \
         all", count;

    token_expiry_in_past => "the token would have expired already; give a later time";

    token_not_found(name) => "there is no token {name:?}; `navarch token list` shows all";
}
