//! Fixed limits of the fleet state. None of them is configurable.
//! Some appear in stored messages, which must not change at a released feature level.

/// Maximum bytes in an identifier, or in a provider, region, zone or instance type name.
pub const MAX_ID_BYTES: usize = 256;
/// The maximum number of names in one lookup of nodes, and in the host lists of one command.
pub const MAX_NODE_NAMES: usize = 10_000;
/// Maximum labels per node.
pub const MAX_LABELS: usize = 64;
/// Maximum bytes in a label's key and value together, and in each node metadata string.
pub const MAX_LABEL_BYTES: usize = 1024;
/// Maximum GPUs per node.
pub const MAX_GPUS: usize = 64;
/// Maximum bytes in a reason. Longer reasons are truncated.
pub const MAX_REASON_BYTES: usize = 1024;
/// Maximum nodes in one batch of heartbeats in the Raft log.
pub const MAX_DIGEST_NUMBERS: usize = 65_536;

/// Maximum unfinished commands per node, delivered or not.
pub const MAX_OPEN_COMMANDS: usize = 100;
/// Maximum finished commands retained per node. The oldest are evicted first.
pub const MAX_FINISHED_COMMANDS: usize = 100;
/// Maximum parameters per command.
pub const MAX_PARAMETERS: usize = 64;
/// Maximum total bytes in a command's parameter keys and values.
pub const MAX_PARAMETER_BYTES: usize = 16 * 1024;
/// Maximum bytes in a command's output, and in its error. Longer text is truncated.
pub const MAX_OUTPUT_BYTES: usize = 64 * 1024;
/// Timeout for a command that specifies no deadline.
pub const DEFAULT_COMMAND_DEADLINE_MS: u64 = 24 * 60 * 60 * 1000;
/// How long a finished command is kept.
pub const RETAIN_COMMANDS_MS: u64 = 24 * 60 * 60 * 1000;

/// Maximum bytes in the body of a launch request to a provider.
pub const MAX_REQUEST_BODY_BYTES: usize = 64 * 1024;
/// Maximum pools per fleet.
pub const MAX_POOLS: usize = 1000;
/// Maximum providers per fleet.
pub const MAX_PROVIDERS: usize = 100;
/// Maximum bytes in an encoded fleet specification, including the health policy.
pub const MAX_SPEC_BYTES: usize = 4 * 1024 * 1024;
/// Maximum size of a pool, in instances.
pub const MAX_POOL_NODES: u32 = 200_000;
/// Time to live of pool metrics that were reported without one.
pub const DEFAULT_METRICS_TTL_MS: u64 = 5 * 60 * 1000;
/// Maximum time to live of pool metrics, so that Navarch notices when an external system stops
/// pushing them.
pub const LONGEST_METRICS_TTL_MS: u64 = 60 * 60 * 1000;
/// The first pause in launches after a provider reports no capacity. The pause doubles with each
/// further failure.
pub const FIRST_BACKOFF_MS: u64 = 30 * 1000;
/// The longest pause in launches after a provider reports no capacity. The failure count is also
/// remembered for this long after a pause.
pub const LONGEST_BACKOFF_MS: u64 = 30 * 60 * 1000;

/// Maximum launch backoff after instances never became ready, as a multiple of the initial backoff.
pub const LONGEST_LAUNCH_BACKOFF: u64 = 60;
/// Maximum locations per pool with recorded launch failures. Further locations are not recorded.
pub const MAX_LAUNCH_FAILURES: usize = 1000;
/// Lower bound of a pool's default hourly limit on launches that replace lost machines.
pub const LEAST_RELAUNCHES: u32 = 10;

/// How long the GPUs of a machine that failed as unhealthy stay quarantined: one week.
pub const RETAIN_QUARANTINED_GPUS_MS: u64 = 7 * 24 * 3_600 * 1000;
/// Maximum quarantined GPUs. Further GPUs are not recorded.
pub const MAX_QUARANTINED_GPUS: usize = 10_000;

/// How long GPU incidents are retained: 90 days.
pub const RETAIN_INCIDENTS_MS: u64 = 90 * 24 * 3_600 * 1000;
/// Maximum incidents retained per GPU. The oldest are evicted first.
pub const MAX_GPU_INCIDENTS: usize = 32;
/// Maximum incidents retained across all GPUs. The least recently affected GPU is evicted first.
pub const MAX_INCIDENTS: usize = 200_000;
/// Repeats of a fault within this window (one day) are merged into one incident.
pub const JOIN_INCIDENTS_MS: u64 = 24 * 3_600 * 1000;
/// A GPU that fails again within this window (one week) after a repair gets the next stronger
/// repair.
pub const REPAIR_HOLDS_MS: u64 = 7 * 24 * 3_600 * 1000;

/// How long health events are retained, and therefore the longest window of a rule: one week.
pub const RETAIN_HISTORY_MS: u64 = 7 * 24 * 3_600 * 1000;
/// Delay before expired health events are dropped, so that a busy fleet drops them once an hour.
pub const HISTORY_SLACK_MS: u64 = 3_600 * 1000;
/// Maximum health events of one kind retained per node. The oldest are evicted first.
pub const MAX_KIND_HISTORY: usize = 128;
/// Maximum health events retained fleet-wide, at 32 bytes each. At the limit, a node's new events
/// evict its older ones.
pub const MAX_HISTORY: usize = 1_000_000;
/// Maximum health events recorded from one health report.
pub const MAX_REPORTED_EVENTS: usize = 9 * MAX_KIND_HISTORY;
/// How long a duplicate notice about a health rule is suppressed: one hour.
pub const RETAIN_RULE_NOTICES_MS: u64 = 3_600 * 1000;
/// Maximum logged health rule errors and dry-run matches per hour. Metrics count the rest.
pub const MAX_RULE_NOTICES: usize = 1_000;
/// Maximum additional findings (rules and checks beyond the first) retained for a node with an
/// active unhealthy verdict.
pub const MAX_FINDINGS: usize = 16;
/// Maximum bytes retained of the message of the health event that determined a node's health.
pub const MAX_EVENT_MESSAGE_BYTES: usize = 256;

/// Maximum number of API tokens.
pub const MAX_TOKENS: usize = 1_000;
/// Maximum pools per pool-scoped token.
pub const MAX_TOKEN_POOLS: usize = 100;
/// Maximum bytes in a token's name.
pub const MAX_TOKEN_NAME_BYTES: usize = 64;

/// Maximum number of breaker records.
pub const MAX_BREAKERS: usize = 10_000;
/// Maximum bytes in a breaker's name. A zone breaker's name includes the provider and region.
pub const MAX_BREAKER_NAME_BYTES: usize = 3 * MAX_ID_BYTES + 2;
/// How long a breaker may be overridden: a week.
pub const LONGEST_OVERRIDE_MS: u64 = 7 * 24 * 3_600 * 1000;
/// How long a closed breaker's record is retained. This is far longer than any timeout.
pub const RETAIN_BREAKERS_MS: u64 = 24 * 3_600 * 1000;
/// Maximum nodes whose unhealthy verdict one proposal can clear.
pub const MAX_CLEARED: usize = 10_000;

/// How long a call's outcome is remembered under its request id.
pub const RETAIN_REQUESTS_MS: u64 = 5 * 60 * 1000;
/// Maximum outcomes stored for request deduplication.
pub const MAX_REQUESTS: usize = 100_000;
/// Maximum total bytes of outcomes stored for request deduplication.
pub const MAX_REQUEST_BYTES: usize = 64 * 1024 * 1024;

/// Maximum events in the event log.
pub const MAX_EVENTS: usize = 100_000;
/// Maximum memory use of the event log, in bytes.
pub const MAX_EVENT_BYTES: usize = 64 * 1024 * 1024;

/// Maximum events in the audit log.
pub const MAX_AUDITED: usize = 20_000;
/// Maximum memory use of the audit log, in bytes.
pub const MAX_AUDITED_BYTES: usize = 32 * 1024 * 1024;

/// Maximum bytes in a file path. No operating system accepts more.
pub const MAX_PATH_BYTES: usize = 4_096;

/// Maximum records that one `DropExpired` or `ExpireCommands` changes. The next proposal handles
/// the rest.
pub const MAX_EXPIRED: usize = 10_000;

/// Maximum bytes in one snapshot item. This exceeds the largest record that the other limits allow.
pub const MAX_SNAPSHOT_ITEM_BYTES: usize = 16 * 1024 * 1024;

/// Maximum alerts firing concurrently.
pub const MAX_ALERTS: usize = 10_000;

/// Maximum conditions per node. The least severe one is dropped first.
pub const MAX_CONDITIONS: usize = 32;
/// Maximum finished steps that an operation retains. The oldest are evicted first.
pub const MAX_FINISHED_STEPS: usize = 32;
/// Maximum finished operations that are retained. The oldest are evicted first.
pub const MAX_FINISHED_OPERATIONS: usize = 5_000;
/// Maximum nodes per `RefreshNodes` or `AdvanceRollout` proposal.
pub const MAX_REFRESHED: usize = 500;
/// Maximum nodes per rollout. With the longest ids and messages, its record fits one snapshot item.
pub const MAX_ROLLOUT_NODES: usize = 8_000;
/// Maximum bytes in a rollout's encoded action, limits, windows and texts.
pub const MAX_ROLLOUT_SPEC_BYTES: usize = 16 * 1024;
/// Maximum rollouts that are running or paused.
pub const MAX_OPEN_ROLLOUTS: usize = 100;
/// Maximum finished rollouts that are retained. The oldest are evicted first.
pub const MAX_FINISHED_ROLLOUTS: usize = 50;

/// Maximum switches in a node's path.
pub const MAX_PATH_DEPTH: usize = 8;
/// Maximum bytes in the name of a switch or an NVLink domain.
pub const MAX_DOMAIN_NAME_BYTES: usize = 80;
/// Maximum unreachable nodes listed in the breaker of a switch or an NVLink domain.
pub const MAX_UNREACHABLE: usize = 4_096;
/// Maximum nodes in one sweep of an active health check.
pub const MAX_SWEEP_NODES: usize = 4_096;
/// Maximum runs of a health check in one sweep. A burn-in test ends early to stay within this.
pub const MAX_SWEEP_RUNS: usize = 16_384;
/// Maximum bytes in the message of an active check's run or verdict.
pub const MAX_RUN_MESSAGE_BYTES: usize = 256;
/// Maximum duration of a burn-in test, which repeats a health check on a set of nodes.
pub const LONGEST_SWEEP_MS: u64 = 7 * 24 * 3_600 * 1000;
/// Maximum finished check sweeps retained. Manual and automatic sweeps are limited separately.
pub const MAX_FINISHED_SWEEPS: usize = 50;
/// Maximum number of stored job records. The oldest are deleted first.
pub const MAX_JOB_RECORDS: usize = 10_000;
/// Maximum number of jobs of one node in a log entry.
pub const MAX_JOBS_PER_ENTRY: usize = 256;
/// Maximum jobs that have a claim on machines.
pub const MAX_CLAIMS: usize = 4_096;
/// Maximum nodes of one claim.
pub const MAX_CLAIMED_NODES: usize = 4_096;
/// How long after its claim has expired a job is followed until it runs again: 7 days.
pub const RETAIN_CLAIMS_MS: u64 = 7 * 24 * 3_600 * 1000;

/// How long the record of an incident is kept after its end: 13 months.
pub const RETAIN_OUTAGES_MS: u64 = 396 * 24 * 3_600 * 1000;
/// Maximum records of incidents. Open ones are never deleted.
pub const MAX_INCIDENT_RECORDS: usize = 250_000;
/// Maximum encoded size of those records.
pub const MAX_INCIDENT_BYTES: usize = 256 * 1024 * 1024;
/// Maximum records of one node's incidents.
pub const MAX_NODE_INCIDENTS: usize = 200;
/// After this many incidents with one fault in 24 hours, a node's outages extend the last one.
pub const MAX_DAILY_INCIDENTS: usize = 10;
/// Maximum faults that one incident lists.
pub const MAX_INCIDENT_FAULTS: usize = 16;
/// Maximum repairs that one incident lists.
pub const MAX_INCIDENT_REPAIRS: usize = 16;
/// The exchanged parts that one incident lists.
pub const MAX_INCIDENT_PARTS: usize = 32;
/// Maximum notes of one incident.
pub const MAX_INCIDENT_NOTES: usize = 20;
/// Maximum job records of all incidents, in addition to [`MAX_JOB_RECORDS`].
pub const MAX_INCIDENT_JOBS: usize = 100_000;
