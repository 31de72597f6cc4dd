//! Tests of feature levels, snapshots, backups and restores.

mod adoption;
mod backups;
mod level_fields;
mod levels;
mod snapshots;
