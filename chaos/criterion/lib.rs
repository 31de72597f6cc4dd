//! An empty replacement for criterion. Cargo.toml explains why.
