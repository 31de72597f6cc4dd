//! Remembers which jobs have used each GPU. The driver lists no processes on a GPU that has stopped,
//! so this has to be known beforehand.

use std::{cmp::Reverse, fs::File, io::Read as _, path::Path};

use navarch_proto::api::GpuUse;

/// The maximum number of uses that are kept. The oldest go first.
const MAX_USES: usize = 128;
/// The maximum size of a process's list of cgroups.
const MAX_CGROUP_BYTES: u64 = 16 << 10;
/// The length of a Pod's UID.
const UID_LENGTH: usize = 36;
/// The number of digits in a SLUID, which are in base 32. Source: `print_sluid` in Slurm.
const SLUID_DIGITS: usize = 13;

#[derive(Default)]
pub(super) struct GpuUses(Vec<GpuUse>);

impl GpuUses {
    /// Records the processes of each GPU, if they are known. Returns whether all of them are covered.
    pub(super) fn record(
        &mut self,
        processes: Option<Vec<(String, Vec<u32>)>>,
        proc_dir: &Path,
        now_ms: u64,
    ) -> bool {
        self.0.iter_mut().for_each(|one| one.is_current = false);
        let Some(processes) = processes else { return false };
        for (gpu_uuid, pids) in processes {
            for job in
                pids.into_iter().map(|pid| job_of(&cgroups(proc_dir, pid)).unwrap_or_default())
            {
                self.0.retain(|one| (&one.gpu_uuid, &one.job) != (&gpu_uuid, &job));
                self.0.push(GpuUse {
                    gpu_uuid: gpu_uuid.clone(),
                    job,
                    seen_ms: now_ms,
                    is_current: true,
                });
            }
        }
        self.0.sort_by_key(|one| Reverse((one.is_current, one.seen_ms)));
        let is_complete = self.0.get(MAX_USES).is_none_or(|one| !one.is_current);
        self.0.truncate(MAX_USES);
        is_complete
    }

    pub(super) fn all(&self) -> Vec<GpuUse> {
        self.0.clone()
    }
}

fn cgroups(proc_dir: &Path, pid: u32) -> String {
    let mut text = String::new();
    let file = File::open(proc_dir.join(pid.to_string()).join("cgroup"));
    let read = file.and_then(|file| file.take(MAX_CGROUP_BYTES).read_to_string(&mut text));
    if read.is_ok() { text } else { String::new() }
}

/// Returns the Pod's UID or the Slurm job's number in a list of cgroups. The kubelet names a cgroup
/// `podUID`, or `kubepods-...-podUID.slice` with underscores in the UID (`cgroup_manager_linux.go`),
/// and Slurm `job_NUMBER` ("Control Group v2 plugin", Slurm documentation). Slurm 26.05 uses the job's
/// SLUID instead (`CgroupJobIdPaths` in cgroup.conf(5)).
fn job_of(cgroups: &str) -> Option<String> {
    cgroups.split(['/', '\n']).find_map(|name| {
        let number = name.strip_prefix("job_").filter(|number| number.parse::<u64>().is_ok());
        let uid = name.trim_end_matches(".slice").rsplit_once("pod").map(|(_, uid)| uid);
        let is_uid = |uid: &&str| {
            uid.len() == UID_LENGTH
                && uid.chars().all(|sign| sign.is_ascii_hexdigit() || "-_".contains(sign))
        };
        let sluid = is_sluid(name).then_some(name);
        number.or(sluid).or(uid.filter(is_uid)).map(|job| job.replace('_', "-"))
    })
}

fn is_sluid(name: &str) -> bool {
    name.strip_prefix('s').is_some_and(|digits| {
        digits.len() == SLUID_DIGITS
            && digits.bytes().all(|digit| digit.is_ascii_digit() || digit.is_ascii_uppercase())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const UID: &str = "0a1b2c3d-0000-4000-8000-123456789abc";

    #[test]
    fn job_is_found_in_the_cgroups_of_both_kubelet_drivers_and_of_slurm() {
        let slice = format!("kubepods-burstable-pod{}.slice", UID.replace('-', "_"));
        for (text, expected) in [
            (
                format!(
                    "0::/kubepods.slice/kubepods-burstable.slice/{slice}/cri-containerd-1.scope\n"
                ),
                Some(UID),
            ),
            (format!("0::/../../{slice}/crio-1.scope\n"), Some(UID)),
            (format!("5:devices:/kubepods/besteffort/pod{UID}/1\n"), Some(UID)),
            (
                "0::/system.slice/slurmstepd.scope/job_17/step_0/user/task_0\n".to_owned(),
                Some("17"),
            ),
            ("0::/slurmstepd.scope/sEKNKTV3WPV500/step_0\n".to_owned(), Some("sEKNKTV3WPV500")),
            ("3:cpuset:/\n4:memory:/slurm/uid_1000/job_9\n".to_owned(), Some("9")),
            ("0::/user.slice/podman-1.scope/job_x\n".to_owned(), None),
        ] {
            assert_eq!(job_of(&text).as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn job_of_a_gpu_that_no_longer_responds_is_remembered() {
        let (folder, mut uses) = (tempfile::tempdir().unwrap(), GpuUses::default());
        std::fs::create_dir(folder.path().join("7")).unwrap();
        std::fs::write(folder.path().join("7/cgroup"), "0::/slurmstepd.scope/job_17\n").unwrap();
        let gpu = |uuid: &str, pids: &[u32]| (uuid.to_owned(), pids.to_vec());
        assert!(uses.record(Some(vec![gpu("a", &[7]), gpu("b", &[8])]), folder.path(), 1));
        assert!(uses.record(Some(vec![gpu("b", &[8, 9])]), folder.path(), 2));
        let all = uses.all();
        let all: Vec<_> = all
            .iter()
            .map(|one| (&*one.gpu_uuid, &*one.job, one.seen_ms, one.is_current))
            .collect();
        assert_eq!(all, [("b", "", 2, true), ("a", "17", 1, false)]);
        let many = (0..=MAX_USES).map(|index| gpu(&index.to_string(), &[7])).collect();
        assert!(!uses.record(Some(many), folder.path(), 3));
        assert!(!uses.record(None, folder.path(), 4));
    }
}
