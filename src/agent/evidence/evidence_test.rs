use std::{fs, os::unix::fs::PermissionsExt as _, path::Path, process::Command, time::Duration};

use navarch_fuzz::Target;
use navarch_host::Clock;
use navarch_proto::api::{EvidenceRequest, GpuMetrics};

use super::{
    archive::{Archive, MAX_ARCHIVES, MAX_BYTES},
    readings::Readings,
    summary::{self, summary},
    upload::last_url,
    vendor_report,
};
use crate::{Diagnostic, kernel_log::hardware_lines};

const XID: &str = "NVRM: Xid (PCI:0000:01:00): 79, pid=7, name=ann, GPU has fallen off the bus.";

fn begun(directory: &Path, incident_number: u64) -> Archive {
    let request = EvidenceRequest { incident_number, ..EvidenceRequest::default() };
    let archive = Archive::new(directory, "../node ä", &request).unwrap();
    assert!(archive.begin(&[("kernel.log", vec![XID.to_owned()])]).unwrap());
    archive
}

fn extract(archive: &Archive, name: &str) -> String {
    let output = Command::new("tar").arg("-xOf").arg(archive.path()).arg(name).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn restarted_agent_keeps_the_files_from_before_the_restart() {
    let directory = tempfile::tempdir().unwrap();
    let archive = begun(directory.path(), 1);
    let hashes = [(); 2].map(|()| {
        assert!(!archive.begin(&[("kernel.log", Vec::new())]).unwrap());
        archive.finish().unwrap()
    });
    assert_eq!(hashes[0], hashes[1]);
    assert_eq!(extract(&archive, "kernel.log").trim(), XID);
    assert_eq!(archive.path().parent().unwrap(), directory.path().join("evidence"));
    assert_eq!(archive.path().metadata().unwrap().permissions().mode() & 0o777, 0o600);
}

#[test]
fn oldest_archives_are_deleted_at_the_count_limit_and_at_the_size_limit() {
    for (bytes, kept) in [(1, MAX_ARCHIVES), (MAX_BYTES, 3)] {
        let directory = tempfile::tempdir().unwrap();
        let mut paths = Vec::new();
        for number in 10..40 {
            let path = begun(directory.path(), number).path();
            fs::File::create(&path).unwrap().set_len(bytes).unwrap();
            paths.push(path);
        }
        assert!(paths.iter().rev().take(kept).all(|path| path.exists()));
        // The last collection's directory is the additional entry.
        assert_eq!(fs::read_dir(directory.path().join("evidence")).unwrap().count(), kept + 1);
    }
}

#[tokio::test]
async fn collector_that_fails_or_writes_too_much_leaves_its_partial_report() {
    for (script, error) in
        [("exit 3", "status 3"), ("truncate -s 1G huge; sleep 600", "cut at 128 MiB")]
    {
        let directory = tempfile::tempdir().unwrap();
        let archive = begun(directory.path(), 1);
        let arguments = vec!["-c".to_owned(), format!("echo start >report; {script}")];
        let program = Diagnostic { program: "/bin/sh".into(), arguments };
        let (work_dir, limit) = (archive.work_dir(), Duration::from_secs(600));
        let result = vendor_report::run(&program, &work_dir, &Clock::system(), limit).await;
        assert!(result.as_ref().unwrap_err().contains(error), "{result:?}");
        archive.finish().unwrap();
        assert_eq!(extract(&archive, "report"), "start\n");
        assert!(archive.path().metadata().unwrap().len() < MAX_BYTES + 10_000);
    }
}

#[test]
fn summary_keeps_the_xid_and_the_last_reading_of_a_gpu_that_floods_the_log() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("kmsg");
    let cleanup = "NVRM: Xid (PCI:0000:01:00): 45, pid=7, name=ann, Ch 8\n".repeat(5_000);
    let flood = "NVRM: GPU lost\nusb 1-1: new device\n".repeat(5_000);
    fs::write(&path, format!("4,1,2500000,-;{XID}\n{cleanup}{flood}12,2,3,-;NVRM: ann\n")).unwrap();
    let mut readings = Readings::default();
    let lost = GpuMetrics {
        gpu_index: 0,
        temperature: -1,
        power_usage: -1,
        utilization_percent: f64::NAN,
        memory_used: -1,
    };
    readings.add_metrics(1_000, &[GpuMetrics { temperature: 91, ..lost }]);
    readings.add_metrics(2_000, &[lost]);
    let lines = hardware_lines(&path, directory.path()).unwrap();
    let text = summary(&lines, readings.by_importance(Some(0)));
    let kept: Vec<_> = text.lines().collect();
    assert_eq!(kept[0], format!("[2.500000] {XID}").replace("ann", "(name withheld)"));
    assert!(text.contains("45, pid=7") && kept.contains(&"NVRM: GPU lost"), "{text}");
    assert!(!text.contains("ann") && !text.contains("usb"), "{text}");
    let note = format!("{} of 4000 kernel lines omitted", 4_002 - kept.len());
    assert_eq!(kept[kept.len() - 2..], [note.as_str(), "1970-01-01T00:00:01Z GPU 0: 91 C"]);
    assert!(text.len() <= summary::MAX_BYTES, "{}", text.len());
}

#[test]
fn summary_has_a_whole_short_log_and_the_readings_of_every_gpu() {
    let mut readings = Readings::default();
    for second in 0..20 {
        let gpus = (0..8).map(|gpu_index| GpuMetrics { gpu_index, ..GpuMetrics::default() });
        readings.add_metrics(second * 1_000, &Vec::from_iter(gpus));
    }
    for (count, is_whole) in [(30, true), (3_000, false)] {
        let lines: Vec<_> = (0..count).map(|line| format!("NVRM: RPC history {line}")).collect();
        let text = summary(&lines, readings.by_importance(Some(5)));
        assert_eq!(text.starts_with(&lines.join("\n")), is_whole);
        assert_eq!(text.contains("00:00:00Z GPU 5: "), is_whole);
        assert!((0..8).all(|gpu| text.contains(&format!("00:00:19Z GPU {gpu}: "))), "{text}");
        assert!(text.len() <= summary::MAX_BYTES, "{}", text.len());
    }
}

#[test]
fn upload_location_has_no_credentials() {
    for (output, expected) in [
        ("upload: ./a.tar to s3://bucket/a.tar\n", Some("s3://bucket/a.tar")),
        ("'https://ann:word@host/a.tar?signature=1'", Some("https://host/a.tar")),
        ("done", None),
    ] {
        assert_eq!(last_url(output).as_deref(), expected);
    }
}

#[test]
fn fuzz_evidence_text() {
    let target = Target::text("evidence", &["name=", "client '", "exit ", "://", "é"]);
    target.seed(XID).seed("report\nexit 0\n").seed("to s3://a:b@c/d?e").check(|input| {
        assert!(input.starts_with(vendor_report::split_status(input).0));
        let text = String::from_utf8_lossy(input);
        last_url(&text);
        let lines: Vec<_> = text.lines().map(str::to_owned).collect();
        assert!(summary(&lines, Vec::new()).len() <= summary::MAX_BYTES);
    });
}
