use std::{fs::OpenOptions, io, os::unix::fs::FileExt as _, time::Duration};

use async_trait::async_trait;

use super::{EffectCheck, Fault, InjectOutcome, TestCluster, membership::rejoin};
use crate::error::ChaosError;

/// Timeout for a replica with a corrupt log to either start serving or exit.
const LIMIT: Duration = Duration::from_secs(60);

/// Flips one bit in a stopped follower's log. The replica must either refuse to start or serve
/// correct data. A replica that refuses is wiped and rejoins as a new member.
#[derive(Default)]
pub(super) struct FlippedBit {
    victim: Option<usize>,
    flipped: bool,
}

#[async_trait(?Send)]
impl Fault for FlippedBit {
    fn name(&self) -> String {
        "flipped-bit".to_owned()
    }

    async fn inject(&mut self, cluster: &mut TestCluster) -> Result<InjectOutcome, ChaosError> {
        let (_, others) = cluster.leader_and_others().await?;
        let Some(&victim) = cluster.running(&others).first() else {
            return Ok(InjectOutcome::Skipped("no follower is running".to_owned()));
        };
        cluster.group.kill(victim).await?;
        self.victim = Some(victim);
        let flipped = flip(cluster, victim);
        let what = format!("flip a bit in the log of {}", cluster.group.name(victim));
        flipped.map_err(ChaosError::system(what))?;
        self.flipped = true;
        Ok(InjectOutcome::Injected(cluster.names(&[victim])))
    }

    async fn heal(&mut self, cluster: &mut TestCluster) -> Result<EffectCheck, ChaosError> {
        let Some(victim) = self.victim.take() else {
            return Ok(EffectCheck::No("a target follower".to_owned()));
        };
        cluster.revive(&[victim])?;
        if cluster.group.wait_ready(victim, LIMIT).await.is_err() {
            cluster.group.check_exited(victim);
            if cluster.group.process_id(victim).is_some() {
                cluster.group.kill(victim).await?;
                let name = cluster.group.name(victim).to_owned();
                let what = format!(
                    "{name} neither became ready nor exited after a bit in its log was flipped"
                );
                cluster.violations.push(what);
            }
            cluster.group.wipe(victim)?;
            rejoin(cluster, victim).await?;
        }
        Ok(EffectCheck::when(self.flipped, "a bit being flipped in a follower's log on disk"))
    }
}

/// Flips a bit in a nonzero byte of the replica's log, and reads it back to verify.
fn flip(cluster: &TestCluster, victim: usize) -> io::Result<()> {
    const TRIES: usize = 10_000;
    let path = cluster.group.data_dir(victim).join("log").join("db");
    let file = OpenOptions::new().read(true).write(true).open(path)?;
    let length = usize::try_from(file.metadata()?.len()).unwrap_or(usize::MAX);
    for _ in 0..TRIES {
        let at = u64::try_from(cluster.rng.below(length)).unwrap_or(0);
        let mut byte = [0];
        file.read_exact_at(&mut byte, at)?;
        // Zero bytes are skipped, because much of the log file may be unused, preallocated space.
        if byte[0] == 0 {
            continue;
        }
        let flipped = [byte[0] ^ (1 << cluster.rng.below(8))];
        file.write_all_at(&flipped, at)?;
        file.read_exact_at(&mut byte, at)?;
        if byte == flipped {
            return file.sync_all();
        }
    }
    Err(io::Error::other("found no nonzero byte in the log"))
}
