//! Requeues a job that has failed, which Slurm allows until it forgets the job after `MinJobAge`.
//!
//! slurmrestd has a method for that from Slurm 26.05 on. Before, only `scontrol` can. It runs on the
//! replica's machine if that has Slurm's commands, and otherwise in a job, which needs a free CPU.

use std::{process::Stdio, sync::Arc};

use navarch_host::run_program;
use navarch_outbound::quote;
use secrecy::ExposeSecret as _;
use serde_json::json;
use tokio::process::Command;

use super::{Slurm, job::Job, options::SlurmOptions};
use crate::{Requeue, SchedulerError, Work};

/// The most output that is read from a command.
const OUTPUT_LIMIT: usize = 64 << 10;
/// The highest priority of a job. Source: `Priority` in scontrol(1).
const FIRST: u32 = u32::MAX - 2;
/// Where a node may have Slurm's commands.
const NODE_PATH: &str = "PATH=/usr/local/bin:/usr/bin:/opt/slurm/bin";

/// Returns the arguments with which `squeue` prints when a job's run began. That identifies the run, and
/// with it the cluster.
fn start_query(job: &Work) -> [String; 4] {
    ["--noheader", "--states=all", "--format=%S", &format!("--jobs={}", job.handle)]
        .map(str::to_owned)
}

/// Returns the name of the job that requeues a run of `job`.
fn helper_name(job: &Work) -> String {
    format!("navarch-requeue-{}-{}", job.cgroup, job.attempt)
}

impl Slurm {
    pub(super) async fn requeue_failed(&self, job: &Work) -> Result<Requeue, SchedulerError> {
        let is_same_run = |one: &Job| {
            one.ended().is_some_and(|one| one.has_failed && one.work.attempt == job.attempt)
        };
        let Some(failed) = self.job(&job.cgroup).await?.filter(is_same_run) else {
            return Ok(Requeue::Requested);
        };
        let jobs = Arc::clone(&self.keeper.lock().jobs);
        // Chains of jobs continue each other's work, which a second copy would overwrite.
        let started = self.dependents.lock().started(&failed, &jobs).map(Job::name);
        if let Some(other) = started {
            return Ok(Requeue::Declined(format!(
                "{other}, which waited for its end, has started"
            )));
        }
        if self.api.requeue(&job.handle).await? || self.requeue_here(job).await? {
            return Ok(Requeue::Requested);
        }
        let remedy = format!(
            "run `scontrol requeue {}`, and install Slurm's commands on the replicas' machines",
            job.handle
        );
        let result = match jobs.iter().find(|one| one.name == helper_name(job)) {
            None => self
                .submit_helper(job, &failed)
                .await
                .map_err(|why| format!("cannot submit the job that requeues it: {why}")),
            Some(helper) if helper.is("PENDING") && helper.state_reason != "None" => {
                self.keeper.lock().needs_free_node(failed.job_id);
                Err(format!("{}, which requeues it, is waiting for a free CPU", helper.name()))
            }
            Some(helper) if helper.is("PENDING") || helper.is("RUNNING") => Ok(()),
            Some(helper) => Err(format!("{} could not requeue it", helper.name())),
        };
        result
            .map(|()| Requeue::Requested)
            .map_err(|why| SchedulerError::Failed(format!("{why}; {remedy}")))
    }

    /// Runs `scontrol requeue`, and returns whether this machine has it for the job's cluster. No other
    /// cluster gets the token.
    async fn requeue_here(&self, job: &Work) -> Result<bool, SchedulerError> {
        let SlurmOptions { credential, user, environment, clock, timeout, .. } = self.api.options();
        let command = |program: &str| {
            let mut command = Command::new(program);
            let inherited = ["PATH", "SLURM_CONF", "SLURM_CONF_SERVER"];
            let inherited =
                inherited.into_iter().filter_map(|name| Some((name, environment(name)?)));
            command.env_clear().env("PATH", "/nonexistent").envs(inherited);
            command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
            command
        };
        let mut squeue = command("squeue");
        squeue.env("SLURM_TIME_FORMAT", "%s").args(start_query(job));
        let listed =
            run_program(clock, squeue, *timeout, OUTPUT_LIMIT).await.ok().and_then(Result::ok);
        let start = format!("{}\n", job.started_ms / 1_000);
        if !listed.is_some_and(|one| one.output.starts_with(start.as_bytes())) {
            return Ok(false);
        }
        let token = credential.token(user, clock.wall_ms(), environment);
        let mut scontrol = command("scontrol");
        scontrol.env("SLURM_JWT", token.map_err(SchedulerError::Refused)?.expose_secret());
        scontrol.args(["requeue", &job.handle]);
        let why = match run_program(clock, scontrol, *timeout, OUTPUT_LIMIT).await {
            Ok(Ok(ended)) if ended.status.success() => return Ok(true),
            Ok(Ok(ended)) => quote(&ended.errors),
            Ok(Err(_)) => "it did not finish in time".to_owned(),
            Err(error) => error.to_string(),
        };
        Err(SchedulerError::Failed(format!("`scontrol requeue {}` failed: {why}", job.handle)))
    }

    async fn submit_helper(&self, job: &Work, failed: &Job) -> Result<(), SchedulerError> {
        // The script has only numbers from Slurm, and no text of a user.
        let script = format!(
            "#!/bin/sh\n[ \"$(SLURM_TIME_FORMAT=%s squeue {} | head -n 1)\" != {} ] || scontrol requeue {}\n",
            start_query(job).join(" "),
            job.started_ms / 1_000,
            job.handle
        );
        let number = |number: u32| json!({ "set": true, "infinite": false, "number": number });
        let helper = json!({
            "name": helper_name(job), "script": script, "partition": failed.partition,
            "environment": [NODE_PATH], "current_working_directory": "/", "standard_output": "/dev/null",
            "priority": number(FIRST), "time_limit": number(1), "tasks": 1, "requeue": false,
        });
        self.api.submit(&helper).await
    }
}
