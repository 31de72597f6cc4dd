use std::{io, path::Path, time::Duration};

use navarch_client::{Backoff, CallError, CallOptions, rpc::ReportEvidence};
use navarch_host::Instant;
use navarch_proto::api::{Evidence, EvidenceRequest, ReportEvidenceRequest};
use tonic::Code;

use super::{Recorder, archive::Archive, summary::summary, upload, vendor_report};
use crate::{kernel_log::hardware_lines, shared::Shared};

/// The timeout of a report on an unfinished collection, which is not repeated.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout of one attempt to send the last report, and the longest pause after it.
const RESULT_TIMEOUT: Duration = Duration::from_secs(30);

/// Collects the evidence of one incident. A stage that fails is noted, and the others still run.
pub(super) struct Collection<'a> {
    shared: &'a Shared,
    recorder: &'a Recorder,
    request: EvidenceRequest,
    deadline: Instant,
    evidence: Evidence,
    errors: Vec<String>,
}

impl<'a> Collection<'a> {
    pub(super) fn new(
        shared: &'a Shared,
        recorder: &'a Recorder,
        request: EvidenceRequest,
        deadline: Instant,
    ) -> Self {
        let (evidence, errors) = Default::default();
        Self { shared, recorder, request, deadline, evidence, errors }
    }

    pub(super) async fn run(mut self) {
        let (config, readings) = (&self.shared.config, self.recorder.readings.lock().clone());
        let lines = self.kernel_lines().await;
        self.evidence.summary = summary(&lines, readings.by_importance(self.request.gpu_index));
        // The summary is sent first, because the disk or the collector may hang.
        let _ = self.report(PROGRESS_TIMEOUT).await;
        let files = [("kernel.log", lines), ("readings.txt", readings.all())];
        let saved = match &config.state_dir {
            Some(directory) => self.save(directory, files).await,
            None => Err(io::Error::other("the agent has no state directory")),
        };
        self.errors.extend(saved.err().map(|error| format!("no archive was saved: {error}")));
        self.evidence.finished = true;
        let (location, errors) = (&self.evidence.location, self.errors.join("; "));
        tracing::info!(location, errors, "collected the evidence of a fault");
        let mut backoff = Backoff::new(PROGRESS_TIMEOUT, RESULT_TIMEOUT);
        while let Err(error) = self.report(RESULT_TIMEOUT).await {
            tracing::warn!(%error, "failed to report the evidence");
            if let Code::NotFound
            | Code::InvalidArgument
            | Code::FailedPrecondition
            | Code::Unimplemented = error.code()
            {
                return;
            }
            self.shared.clock.sleep(backoff.next_delay(rand::random())).await;
        }
    }

    async fn kernel_lines(&mut self) -> Vec<String> {
        let config = &self.shared.config;
        let (path, proc_dir) = (config.kernel_log.clone(), config.proc_dir.clone());
        let read = self.recorder.blocking(move || match path {
            Some(path) => hardware_lines(&path, &proc_dir),
            None => Err(io::Error::other("the agent follows none; see --kmsg")),
        });
        read.await.unwrap_or_else(|error| {
            self.errors.push(format!("the kernel log was not read: {error}"));
            Vec::new()
        })
    }

    /// Writes and uploads the archive. Its location is reported without waiting for the upload.
    async fn save(
        &mut self,
        state_dir: &Path,
        files: [(&'static str, Vec<String>); 2],
    ) -> io::Result<()> {
        let (shared, recorder) = (self.shared, self.recorder);
        let archive = Archive::new(state_dir, &shared.config.node_id, &self.request)?;
        let (path, work_dir, begun) = (archive.path(), archive.work_dir(), archive.clone());
        let is_new = recorder.blocking(move || begun.begin(&files)).await?;
        if let Some(program) = shared.config.diagnostics.get(vendor_report::NAME) {
            // A quarter of the time is left for the archive and its upload.
            let limit = self.deadline.since(shared.clock.now()) * 3 / 4;
            let result = if !is_new {
                // The report is not repeated, because it may be what stopped the machine.
                Err("may be incomplete: the agent has restarted".to_owned())
            } else if limit.is_zero() || shared.has_released_driver() {
                Err("was skipped: a repair would no longer wait for it".to_owned())
            } else {
                vendor_report::run(program, &work_dir, &shared.clock, limit).await
            };
            self.errors.extend(result.err().map(|error| format!("the vendor report {error}")));
        }
        self.evidence.sha256 = recorder.blocking(move || archive.finish()).await?;
        self.evidence.location = path.display().to_string();
        let Some(program) = &recorder.upload else { return Ok(()) };
        let upload = upload::run(program, &path, &shared.clock);
        let (_, uploaded) = tokio::join!(self.report(PROGRESS_TIMEOUT), upload);
        self.evidence.uploaded = uploaded.is_ok();
        match uploaded {
            Ok(Some(url)) => self.evidence.location = url,
            Ok(None) => {}
            Err(error) => self.errors.push(format!("the upload command {error}")),
        }
        Ok(())
    }

    async fn report(&self, timeout: Duration) -> Result<(), CallError> {
        let report = ReportEvidenceRequest {
            node_id: self.shared.config.node_id.clone(),
            request: Some(self.request),
            evidence: Some(Evidence { error: self.errors.join("; "), ..self.evidence.clone() }),
        };
        let options = CallOptions::within(timeout);
        self.shared.client().call::<ReportEvidence>(report, &options).await.map(drop)
    }
}
