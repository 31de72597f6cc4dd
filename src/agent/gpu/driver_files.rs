//! Finds a GPU driver that the dynamic loader does not find.

use std::{
    env::consts::ARCH,
    fs,
    path::{Component, Path, PathBuf},
};

/// Where the GPU Operator mounts the root directory of its driver container.
const OPERATOR_ROOT: &str = "run/nvidia/driver";
/// The driver container's startup probe creates this file, and its `preStop` hook removes it.
/// Source: `assets/state-driver/0500_daemonset.yaml` in NVIDIA/gpu-operator.
const OPERATOR_READY: &str = "run/nvidia/validations/.driver-ctr-ready";
/// The directories that can contain a driver's `bin` and `lib`. GKE uses the first.
const PREFIXES: [&str; 3] = ["home/kubernetes/bin/nvidia", "usr", "usr/local"];
/// The kernel's limit for the symbolic links in one path. Source: path_resolution(7).
const MAX_LINKS: u32 = 40;

/// The files of one driver installation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DriverFiles {
    pub(crate) library: PathBuf,
    pub(crate) nvidia_smi: Option<PathBuf>,
    ready_file: Option<PathBuf>,
}

impl DriverFiles {
    /// Searches the machine whose root directory is mounted at `root`.
    pub(crate) fn find(root: &Path) -> Option<Self> {
        match Self::below(&root.join(OPERATOR_ROOT)) {
            Some(files) => Some(Self { ready_file: Some(root.join(OPERATOR_READY)), ..files }),
            None => Self::below(root),
        }
    }

    fn below(root: &Path) -> Option<Self> {
        let folders = [format!("lib/{ARCH}-linux-gnu"), "lib64".to_owned(), "lib".to_owned()];
        PREFIXES.iter().find_map(|prefix| {
            let file = |name: &str| resolve(root, &Path::new(prefix).join(name));
            let library =
                folders.iter().find_map(|one| file(&format!("{one}/libnvidia-ml.so.1")))?;
            Some(Self { library, nvidia_smi: file("bin/nvidia-smi"), ready_file: None })
        })
    }

    /// Returns whether the GPU Operator is starting or stopping this driver. It cannot unload a
    /// driver that a process has open.
    pub(crate) fn is_changing(&self) -> bool {
        self.ready_file.as_ref().is_some_and(|file| {
            file.parent().is_some_and(Path::is_dir) && matches!(file.try_exists(), Ok(false))
        })
    }
}

/// Returns the file that `path` names if `root` is the root directory. Debian's packages use
/// absolute links, which would otherwise lead into the agent's container.
fn resolve(root: &Path, path: &Path) -> Option<PathBuf> {
    let (mut done, mut rest, mut links) = (PathBuf::new(), path.to_owned(), 0);
    while links <= MAX_LINKS {
        let mut parts = rest.components();
        let Some(part) = parts.next() else {
            return Some(root.join(done)).filter(|file| file.is_file());
        };
        let mut next = parts.as_path().to_owned();
        match part {
            Component::RootDir => done.clear(),
            Component::ParentDir => _ = done.pop(),
            Component::CurDir | Component::Prefix(_) => {}
            Component::Normal(name) => match fs::read_link(root.join(&done).join(name)) {
                Ok(target) => (next, links) = (target.join(next), links + 1),
                Err(_) => done.push(name),
            },
        }
        rest = next;
    }
    None
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    fn create(root: &Path, name: &str) -> PathBuf {
        let path = root.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, "").unwrap();
        path
    }

    #[test]
    fn driver_of_the_gpu_operator_is_preferred_to_that_of_gke_and_of_the_system() {
        let root = tempfile::tempdir().unwrap();
        assert_eq!(DriverFiles::find(root.path()), None);
        for prefix in ["usr", "home/kubernetes/bin/nvidia", "run/nvidia/driver/usr"] {
            let library = create(root.path(), &format!("{prefix}/lib64/libnvidia-ml.so.1"));
            let program = create(root.path(), &format!("{prefix}/bin/nvidia-smi"));
            let found = DriverFiles::find(root.path()).unwrap();
            assert!(!found.is_changing());
            assert_eq!((found.library, found.nvidia_smi), (library, Some(program)));
        }
        let ready = create(root.path(), OPERATOR_READY);
        let found = DriverFiles::find(root.path()).unwrap();
        assert!(!found.is_changing());
        fs::remove_file(ready).unwrap();
        assert!(found.is_changing());
    }

    #[test]
    fn links_to_driver_files_are_resolved_below_the_root_directory() {
        let root = tempfile::tempdir().unwrap();
        let file = create(root.path(), "opt/real");
        for (name, target, expected) in [
            ("absolute", "/opt/real", Some(&file)),
            ("relative", "../../absolute", Some(&file)),
            ("outside", "/bin/sh", None),
            ("endless", "/endless", None),
        ] {
            symlink(target, root.path().join(name)).unwrap();
            assert_eq!(resolve(root.path(), Path::new(name)).as_ref(), expected, "{name}");
        }
    }
}
