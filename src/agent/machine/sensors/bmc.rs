//! Reads the BMC's sensors with `ipmitool`. A read can take minutes, so it is not part of a scan.
//!
//! Access to `/dev/ipmi0` includes power control. An unprivileged agent therefore uses the repair
//! helper, which runs fixed commands.

use std::{env, fs, path::Path, time::Duration};

use navarch_agent_protocol::machine_checks::Action;
use navarch_host::Clock;
use navarch_proto::api::GetMachineChecksResponse;

use super::{BMC, Gap, Readout, printable, sdr};
use crate::{
    Diagnostic, MachineOptions,
    command_history::{MAX_TEXT, Outcome},
    diagnostic_socket::is_socket,
    machine::scan::rule,
};

/// The time limit of a running agent. That of `deploy/systemd/navarch-repair` is a little longer.
pub(in crate::machine) const TIMEOUT: Duration = Duration::from_secs(120);
/// The time limit of a one-time check. Slurm ends its `HealthCheckProgram` after a minute.
pub(in crate::machine) const ONCE_TIMEOUT: Duration = Duration::from_secs(30);
const HELPER_SOCKET: &str = "/run/navarch-repair.socket";
const ACTION: &str = "sensors";
/// Longer output may have been truncated. This is enough for about 1,000 sensors.
const MAX_OUTPUT: usize = MAX_TEXT - 1_024;
/// Entries of sysfs that show a BMC even if `ipmi_devintf` is not loaded. 38 is its SMBIOS type.
const SIGNS: [&str; 3] = [
    "firmware/dmi/entries/38-0",
    "bus/platform/devices/dmi-ipmi-si.0",
    "bus/platform/devices/ipmi_bmc.0",
];

/// How the agent reaches the machine's BMC.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub enum BmcAccess {
    /// If sysfs shows a BMC, the agent uses the repair helper or the `ipmitool` in its `PATH`.
    #[default]
    Detect,
    /// The agent uses this `ipmitool` with its options, or this socket of a repair helper.
    Through(Diagnostic),
    /// The BMC is not read.
    Off,
}

/// Returns the pause after a read. A slow BMC is read less often, because it has other clients.
pub(in crate::machine) fn pause(took: Duration) -> Duration {
    (took * 10).clamp(Duration::from_secs(60), Duration::from_secs(300))
}

/// Returns the program that reads the BMC, or the readout if there is none to run.
pub(in crate::machine) fn program_of(options: &MachineOptions) -> Result<Diagnostic, Readout> {
    match (&options.bmc, &options.sys_dir) {
        (BmcAccess::Off, _) => Err(Gap::Off("--ipmitool is none").into()),
        (BmcAccess::Through(program), _) => Ok(program.clone()),
        (BmcAccess::Detect, Some(sys)) => detect(sys).map_err(Readout::from),
        (BmcAccess::Detect, None) => Err(Readout::default()),
    }
}

pub(in crate::machine) async fn read(
    options: &MachineOptions,
    settings: &GetMachineChecksResponse,
    clock: &Clock,
    limit: Duration,
) -> Readout {
    if BMC.checks.iter().all(|check| rule(settings, check).action == Action::Off) {
        return Gap::Off("its checks are off").into();
    }
    match program_of(options) {
        Ok(program) => match clock.timeout(limit, list(&program, clock, limit * 2)).await {
            Ok(outcome) => readout(&outcome),
            Err(_) => {
                let why = format!("the BMC did not list its sensors within {limit:?}");
                Gap::Unreadable(failure(&why)).into()
            }
        },
        Err(known) => known,
    }
}

/// Returns the result of `sdr elist`, or that of `sdr info` if the BMC has no records. In that case,
/// `sdr elist` would write records to the BMC (`ipmi_sdr_start` in ipmitool).
async fn list(program: &Diagnostic, clock: &Clock, limit: Duration) -> Outcome {
    if is_socket(&program.program) {
        return program.run(ACTION, clock, limit, "").await;
    }
    let [info, elist] = ["info", "elist"].map(|verb| {
        let mut command = program.clone();
        command.arguments.extend(["sdr", verb].map(str::to_owned));
        command
    });
    let info = info.run(ACTION, clock, limit, "").await;
    if sdr::has_no_records(&info.output) { info } else { elist.run(ACTION, clock, limit, "").await }
}

fn detect(sys: &Path) -> Result<Diagnostic, Gap> {
    if !fs::read_dir(sys.join("class/ipmi")).is_ok_and(|mut all| all.next().is_some()) {
        return Err(match SIGNS.iter().any(|sign| sys.join(sign).exists()) {
            true => Gap::Unreadable(
                "the machine has a BMC, but no IPMI device; load the kernel modules ipmi_devintf \
                 and ipmi_si or ipmi_ssif"
                    .to_owned(),
            ),
            false => Gap::Absent("sysfs shows no BMC"),
        });
    }
    let helper = Some(Path::new(HELPER_SOCKET).to_owned()).filter(|path| is_socket(path));
    let folders = env::var_os("PATH").unwrap_or_default();
    let mut paths = env::split_paths(&folders).map(|folder| folder.join("ipmitool"));
    let direct = paths.find(|path| path.is_absolute() && path.is_file());
    let is_root = rustix::process::geteuid().is_root();
    let program = if is_root { direct.or(helper) } else { helper.or(direct) };
    program.map(|program| Diagnostic { program, arguments: Vec::new() }).ok_or_else(|| {
        Gap::Unreadable(format!(
            "the machine has a BMC, but the agent finds neither ipmitool nor {HELPER_SOCKET}; \
             install ipmitool and enable that socket, and in a container name it in --ipmitool"
        ))
    })
}

pub(super) fn readout(outcome: &Outcome) -> Readout {
    if outcome.output.len() > MAX_OUTPUT {
        let why = format!("ipmitool printed more than {} KiB; check --ipmitool", MAX_OUTPUT >> 10);
        return Gap::Unreadable(why).into();
    }
    // After an error, the sensors that ipmitool did print still count. If the BMC stops responding
    // between two records, ipmitool logs that and succeeds (`ipmi_sdr_get_header`).
    let mut readout = sdr::parse(&outcome.output);
    if !outcome.succeeded {
        readout.gap = Some(Gap::Unreadable(failure(&outcome.error)));
    } else if [&outcome.output, &outcome.error].iter().any(|text| text.contains("Get SDR ")) {
        readout.gap = Some(Gap::Unreadable(failure("the list of sensors may be incomplete")));
    }
    readout
}

fn failure(error: &str) -> String {
    const REMEDIES: [(&str, &str); 3] = [
        (
            "Could not open device",
            "ipmitool cannot open /dev/ipmi0; enable navarch-repair.socket, or run as root",
        ),
        ("unknown action", "the repair helper is too old to read the BMC; update navarch-repair"),
        ("exit status 127", "the repair helper does not find ipmitool; install it"),
    ];
    if let Some((_, remedy)) = REMEDIES.iter().find(|(sign, _)| error.contains(sign)) {
        return (*remedy).to_owned();
    }
    let last = error.lines().rfind(|line| !line.contains('|') && !line.trim().is_empty());
    format!("{}; try `ipmitool sdr elist` as root", printable(last.unwrap_or("ipmitool failed")))
}
