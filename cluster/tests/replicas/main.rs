//! Tests of groups of real replicas in one process. They share one test binary, because each binary
//! links all of Raft.

mod common;
mod formation;
mod group;
mod hand_over;
mod identity;
mod kills;
mod membership;
mod restore;
