//! What workload systems report about nodes and jobs, and whether work may be ended.

pub(crate) mod activity;
pub(crate) mod apply;
pub(crate) mod claims;
pub(crate) mod job_table;
pub(crate) mod model;
pub(crate) mod occupancy;
pub(crate) mod readiness;
