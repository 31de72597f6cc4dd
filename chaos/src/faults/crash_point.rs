use std::{collections::BTreeSet, fs, io, path::Path};

use async_trait::async_trait;

use super::{EffectCheck, Fault, InjectOutcome, TestCluster};
use crate::error::ChaosError;

/// A fault that crashes the leader at the next crash point that it reaches. Only crash points
/// already seen in this run are used. A crash point is a hook between two controller steps:
/// recording the intent, calling the cloud, recording the result and responding.
#[derive(Default)]
pub(super) struct CrashPoint {
    armed: BTreeSet<String>,
}

#[async_trait(?Send)]
impl Fault for CrashPoint {
    fn name(&self) -> String {
        "crash-point".to_owned()
    }

    async fn inject(&mut self, cluster: &mut TestCluster) -> Result<InjectOutcome, ChaosError> {
        let Some(folder) = &cluster.crash_points else {
            return Ok(InjectOutcome::Skipped(
                "the replicas were started without crash injection points".to_owned(),
            ));
        };
        if !cluster.has_cloud {
            let why =
                "this scenario has no cloud, so the leader never reaches a crash injection point";
            return Ok(InjectOutcome::Skipped(why.to_owned()));
        }
        let seen = seen(folder).map_err(ChaosError::system("list the crash injection points"))?;
        for point in seen {
            fs::write(armed(folder, &point), "")
                .map_err(ChaosError::system("enable a crash injection point"))?;
            self.armed.insert(point);
        }
        Ok(InjectOutcome::Injected(self.armed.iter().cloned().collect()))
    }

    async fn heal(&mut self, cluster: &mut TestCluster) -> Result<EffectCheck, ChaosError> {
        let Some(folder) = cluster.crash_points.clone() else {
            return Ok(EffectCheck::No("crash points".to_owned()));
        };
        let mut passed = 0;
        for point in std::mem::take(&mut self.armed) {
            match fs::remove_file(armed(&folder, &point)) {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::NotFound => passed += 1,
                Err(error) => {
                    return Err(ChaosError::system("disable a crash injection point")(error));
                }
            }
        }
        let all: Vec<_> = cluster.indices().collect();
        cluster.revive(&all)?;
        Ok(EffectCheck::when(passed > 0, "a leader reaching an enabled crash injection point"))
    }
}

fn armed(folder: &Path, point: &str) -> std::path::PathBuf {
    folder.join(format!("{point}.armed"))
}

fn seen(folder: &Path) -> io::Result<BTreeSet<String>> {
    let name = |entry: fs::DirEntry| {
        entry.file_name().to_str()?.strip_suffix(".seen").map(ToOwned::to_owned)
    };
    Ok(fs::read_dir(folder)?.collect::<Result<Vec<_>, _>>()?.into_iter().filter_map(name).collect())
}
