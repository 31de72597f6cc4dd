//! Tests of the whole state machine: scenarios of the rules, and properties of random histories.

#![cfg(test)]

mod adopted_machines;
mod adoption;
mod backups;
mod breaker_model;
mod breaker_steps;
mod breakers;
mod checks;
mod commands;
mod config_history;
mod details;
mod entries;
mod fabric;
mod failures;
mod harness;
mod instances;
mod joins;
mod launches;
mod level_fields;
mod level_one_steps;
mod level_two_steps;
mod levels;
mod liveness;
mod machines;
mod memory;
mod mutations;
mod nodes;
mod pool_metrics;
mod pools;
mod properties;
mod registrations;
mod released;
mod replacements;
mod retention;
mod retirement;
mod rule_verdicts;
mod scopes;
mod snapshots;
mod spares;
mod spending;
mod steps;
mod time;
mod tokens;
mod verdict_steps;
mod verdicts;
