use std::collections::{BTreeMap, VecDeque};

use navarch_config::format_millis;

use super::child::ProcessEvent;
use crate::{
    duration::millis,
    output::{CLEAR, Screen},
    status::{
        overview::{Overview, redundancy_line},
        problems::states,
    },
};

/// Number of recent messages shown below the live screen.
const MAX_MESSAGES: usize = 10;

/// The output of a running dev group: a live screen on a terminal, and otherwise one line per
/// change.
pub(super) struct View {
    header: String,
    live: Option<Screen>,
    /// Whether the live screen has replaced the startup messages.
    drawn: bool,
    messages: VecDeque<String>,
    before: StatusSnapshot,
}

/// The parts of the status whose changes are reported.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct StatusSnapshot {
    leader: Option<String>,
    redundancy: String,
    nodes: String,
    pools: BTreeMap<String, String>,
    breakers: Vec<String>,
}

impl View {
    /// Creates a view with the given header. It uses the live screen if `screen` is a terminal.
    pub(super) fn new(header: String, screen: Screen) -> Self {
        Self {
            header,
            live: screen.width.map(|_| screen),
            drawn: false,
            messages: VecDeque::new(),
            before: StatusSnapshot::default(),
        }
    }

    /// Records a message and returns the text to print, which is empty if the next redraw will show
    /// the message.
    pub(super) fn add_message(&mut self, line: String) -> String {
        let text = if self.drawn { String::new() } else { format!("{line}\n") };
        if self.live.is_some() {
            self.messages.push_back(line);
            self.messages.drain(..self.messages.len().saturating_sub(MAX_MESSAGES));
        }
        text
    }

    /// Returns the text to print for a newly fetched status.
    pub(super) fn update(&mut self, overview: &Overview, now_ms: u64) -> String {
        let snapshot = StatusSnapshot::of(overview);
        let lines = snapshot.changes_since(&self.before);
        self.before = snapshot;
        let text: String = lines.into_iter().map(|line| self.add_message(line)).collect();
        match self.live {
            Some(screen) => {
                self.drawn = true;
                let recent: Vec<_> = self.messages.iter().map(String::as_str).collect();
                // The table of controllers is omitted, because it would push the recent messages
                // off a small terminal. `navarch status` still shows it.
                let mut shown = overview.clone();
                shown.fleet.controllers.clear();
                let status = shown.render(now_ms, false, screen);
                format!("{CLEAR}{}\n\n{status}\n\n{}\n", self.header, recent.join("\n"))
            }
            None => text,
        }
    }

    /// Returns the text to print when the status request failed.
    pub(super) fn unanswered(&mut self) -> String {
        if self.before.leader.take().is_none() {
            return String::new();
        }
        self.add_message("no leader is responding".to_owned())
    }
}

impl StatusSnapshot {
    fn of(overview: &Overview) -> Self {
        let pool = |pool: &navarch_proto::api::PoolInfo| {
            let mut line = format!(
                "{} of {} running, {} healthy",
                pool.running, pool.target, pool.healthy_nodes
            );
            if !pool.held_reason.is_empty() {
                line.push_str(&format!(" (held: {})", pool.held_reason));
            }
            (pool.name.clone(), line)
        };
        Self {
            leader: overview
                .leader()
                .map(|leader| format!("{} (term {})", leader.name, leader.term)),
            redundancy: redundancy_line(&overview.group).text().to_owned(),
            nodes: states(&overview.fleet).to_string(),
            pools: overview.fleet.pools.iter().map(pool).collect(),
            breakers: overview.fleet.breakers.clone(),
        }
    }

    fn changes_since(&self, before: &Self) -> Vec<String> {
        let mut lines = Vec::new();
        if self.leader != before.leader {
            let leader = self.leader.as_deref().unwrap_or("none");
            lines.push(format!("leader: {leader}"));
        }
        if self.redundancy != before.redundancy {
            lines.push(format!("redundancy: {}", self.redundancy));
        }
        for (name, line) in &self.pools {
            if before.pools.get(name) != Some(line) {
                lines.push(format!("pool {name}: {line}"));
            }
        }
        let gone = before.pools.keys().filter(|name| !self.pools.contains_key(*name));
        lines.extend(gone.map(|name| format!("pool {name}: removed")));
        if self.nodes != before.nodes {
            lines.push(format!("nodes: {}", self.nodes));
        }
        if self.breakers != before.breakers {
            let breakers = self.breakers.join("; ");
            let shown = if breakers.is_empty() { "none" } else { &breakers };
            lines.push(format!("breakers: {shown}"));
        }
        lines
    }
}

/// Formats a process event as one line.
pub(super) fn event_line(event: &ProcessEvent) -> String {
    match event {
        ProcessEvent::Started { name, pid } => format!("{name} started (pid {pid})"),
        ProcessEvent::StartFailed { name, reason } => format!("{name} cannot be started: {reason}"),
        ProcessEvent::Exited { name, how, restart: Some(wait) } => {
            format!("{name} {how}; restarting in {}", format_millis(millis(*wait)))
        }
        ProcessEvent::Exited { name, how, restart: None } => {
            format!("{name} {how}; not restarting (--restart-after 0)")
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use navarch_proto::api;

    use super::*;

    fn overview(leader_id: u64, running: u32) -> Overview {
        let replica = |id: u64| api::ReplicaInfo {
            id,
            name: format!("r{id}"),
            term: 3,
            voter: true,
            state: "live".to_owned(),
            ..Default::default()
        };
        Overview {
            fleet: api::GetFleetStatusResponse {
                nodes_by_state: [("active".to_owned(), running)].into(),
                pools: vec![api::PoolInfo {
                    name: "training".to_owned(),
                    target: 16,
                    running,
                    healthy_nodes: running,
                    ..Default::default()
                }],
                ..Default::default()
            },
            group: api::ListReplicasResponse {
                replicas: vec![replica(1), replica(2), replica(3)],
                leader_id,
                answered_by: leader_id,
                ..Default::default()
            },
        }
    }

    #[test]
    fn dev_cluster_display_prints_only_changes_when_output_is_not_a_terminal() {
        let mut view = View::new(String::new(), Screen::default());
        assert_eq!(
            view.update(&overview(1, 0), 0),
            "leader: r1 (term 3)\nredundancy: one replica may fail\npool training: 0 of 16 running, 0 healthy\nnodes: 0 of 0 in service\n"
        );
        assert_eq!(view.update(&overview(1, 0), 0), "");
        assert_eq!(view.unanswered(), "no leader is responding\n");
        assert_eq!(view.unanswered(), "");
        assert_eq!(view.update(&overview(2, 0), 0), "leader: r2 (term 3)\n");
        let grown = view.update(&overview(2, 16), 0);
        assert_eq!(
            grown,
            "pool training: 16 of 16 running, 16 healthy\nnodes: 16 of 16 in service\n"
        );
        let mut reduced = overview(2, 16);
        reduced.group.replicas[0].state = "unreachable".to_owned();
        let expected = "redundancy: r1 is unreachable; no further replica may fail\n";
        assert_eq!(view.update(&reduced, 0), expected);
    }

    #[test]
    fn dev_cluster_display_shows_a_limited_number_of_recent_messages() {
        let screen = Screen { width: Some(100), color: false };
        let mut view = View::new("header".to_owned(), screen);
        let event = ProcessEvent::Exited {
            name: "r2".to_owned(),
            how: "was killed by signal 9".to_owned(),
            restart: Some(Duration::from_secs(5)),
        };
        assert!(view.add_message("r1 serves".to_owned()).starts_with("r1 serves"));
        view.update(&overview(1, 0), 0);
        assert_eq!(view.add_message(event_line(&event)), "");
        let text = view.update(&overview(1, 3), 0);
        assert!(text.starts_with(CLEAR) && text.contains("header"), "{text}");
        assert!(text.contains("r2 was killed by signal 9; restarting in 5s"), "{text}");
        for number in 0..100 {
            view.add_message(number.to_string());
        }
        assert_eq!(view.messages.len(), MAX_MESSAGES);
    }
}
