use std::{path::PathBuf, sync::Arc, time::Duration};

use navarch_host::{Clock, Environment};
use navarch_proto::fleet::{KubernetesSpec, NotifierSpec, SlurmSpec};
use navarch_scheduler::{
    Scheduler, SchedulerError,
    kubernetes::{Kubernetes, KubernetesOptions},
    slurm::{Slurm, SlurmCredential, SlurmOptions},
};

/// The timeout for one call to the scheduler.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The default Slurm user for API calls.
const SLURM_USER: &str = "root";
/// The prefix of the drain reasons of LBNL Node Health Check (`helpers/node-mark-offline`).
const NHC_PREFIX: &str = "NHC:";

/// Returns whether `spec` configures a scheduler, which Navarch also polls for nodes and work.
pub fn is_scheduler(spec: &NotifierSpec) -> bool {
    spec.is_scheduler()
}

/// Creates a client for the scheduler in `spec`, without connecting.
pub fn scheduler(
    spec: &NotifierSpec,
    clock: &Clock,
    environment: &Environment,
) -> Result<Arc<dyn Scheduler>, SchedulerError> {
    let (clock, environment) = (clock.clone(), Arc::clone(environment));
    match (&spec.slurm, &spec.kubernetes) {
        (Some(slurm), _) => Ok(Arc::new(Slurm::new(slurm_options(slurm, clock, environment))?)),
        (None, Some(kubernetes)) => {
            Ok(Arc::new(Kubernetes::new(kubernetes_options(kubernetes, clock, environment))?))
        }
        (None, None) => {
            let message =
                format!("notifier type {} has no Slurm or Kubernetes settings", spec.r#type);
            Err(SchedulerError::Refused(message))
        }
    }
}

fn slurm_options(spec: &SlurmSpec, clock: Clock, environment: Environment) -> SlurmOptions {
    let credential = match spec.token_env.as_str() {
        "" if !spec.token_file.is_empty() => {
            SlurmCredential::TokenFile(spec.token_file.clone().into())
        }
        "" => SlurmCredential::KeyFile(PathBuf::from(&spec.jwt_key_file)),
        variable => SlurmCredential::TokenVariable(variable.to_owned()),
    };
    let user = if spec.user.is_empty() { SLURM_USER } else { &spec.user };
    SlurmOptions {
        url: spec.url.clone(),
        user: user.to_owned(),
        credential,
        health_check_prefixes: match spec.health_check_prefixes.is_empty() {
            true => vec![NHC_PREFIX.to_owned()],
            false => spec.health_check_prefixes.clone(),
        },
        timeout: TIMEOUT,
        clock,
        environment,
    }
}

fn kubernetes_options(
    spec: &KubernetesSpec,
    clock: Clock,
    environment: Environment,
) -> KubernetesOptions {
    KubernetesOptions {
        uses_status_taint: spec.uses_status_taint,
        kubeconfig: (!spec.kubeconfig.is_empty()).then(|| PathBuf::from(&spec.kubeconfig)),
        context: spec.context.clone(),
        timeout: TIMEOUT,
        clock,
        environment,
    }
}
