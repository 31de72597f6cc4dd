use std::{ops::RangeInclusive, time::Duration};

use futures::{StreamExt as _, stream::FuturesUnordered};
use navarch_host::Instant;

use crate::{context::Context, replica_error::ReadError, transport::send_hello};

/// If the wall clocks of the first majority of voters to respond differ by at most this much, the
/// remaining voters are not awaited.
const MAX_SKEW_MS: u64 = 10_000;
/// How long to wait for the remaining voters' wall clocks if those of the first majority disagree.
const TIE_BREAK_WAIT: Duration = Duration::from_millis(300);

/// Returns the lower median of the wall clocks of a majority of voters, in milliseconds since the
/// Unix epoch, so that a single wrong clock has no effect.
///
/// If those clocks disagree, the remaining voters are included to break the tie. Without this tie
/// break, a group formed by a replica whose clock is a year behind would start in the past, and all
/// its tokens would expire under the next leader.
pub(crate) async fn majority_wall_clock(
    context: &Context,
    deadline: Instant,
) -> Result<u64, ReadError> {
    let stopping = || ReadError::Stopping;
    let running = context.running().ok_or_else(stopping)?;
    let stored = context.membership().ok_or_else(stopping)?;
    let own_id = running.identity.replica_id;
    let voters: Vec<u64> = stored.voter_ids().collect();
    let majority = voters.len() / 2 + 1;
    let mut clocks = Vec::new();
    let mut requests = FuturesUnordered::new();
    for id in voters {
        match stored.get_node(&id) {
            Some(_) if id == own_id => clocks.push(context.callers_clock.wall_ms()),
            Some(info) => requests.push(send_hello(context, &info.address)),
            None => {}
        }
    }
    let majority_responded = async {
        while clocks.len() < majority {
            match requests.next().await {
                Some(Ok(hello)) => clocks.push(hello.wall_clock_ms),
                Some(Err(_)) => {}
                None => return false,
            }
        }
        true
    };
    match context.clock.timeout_at(deadline, majority_responded).await {
        Ok(true) if exceeds_max_skew(&clocks) => {
            let further = async {
                while let Some(answer) = requests.next().await {
                    clocks.extend(answer.ok().map(|hello| hello.wall_clock_ms));
                }
            };
            // Voters that do not respond in time are left out of the median wall-clock time.
            let _ = context.clock.timeout(TIE_BREAK_WAIT, further).await;
        }
        Ok(true) => {}
        Ok(false) | Err(_) => {
            return Err(ReadError::NoLeader {
                reason: format!("fewer than {majority} voters reported their wall clocks"),
            });
        }
    }
    lower_median(clocks).ok_or_else(stopping)
}

/// Returns the lower and the upper median of the wall clocks of the voters that answered the last
/// health check, if they are a majority.
pub(crate) fn median_wall_clock(context: &Context) -> Option<RangeInclusive<u64>> {
    let (own_id, stored) = (context.running()?.identity.replica_id, context.membership()?);
    let (now_ms, reports) = (context.callers_clock.wall_ms(), context.vitals.reports());
    let clock_of = |id: u64| match id == own_id {
        true => Some(now_ms),
        false => Some(now_ms.saturating_add_signed(reports.get(&id)?.as_ref()?.clock_ahead_ms)),
    };
    let mut clocks: Vec<u64> = stored.voter_ids().filter_map(clock_of).collect();
    clocks.sort_unstable();
    let count = clocks.len();
    (2 * count > stored.voter_ids().count()).then(|| clocks[(count - 1) / 2]..=clocks[count / 2])
}

fn exceeds_max_skew(clocks: &[u64]) -> bool {
    let (first, last) = (clocks.iter().min(), clocks.iter().max());
    first.zip(last).is_some_and(|(first, last)| last - first > MAX_SKEW_MS)
}

fn lower_median(mut values: Vec<u64>) -> Option<u64> {
    values.sort_unstable();
    values.get(values.len().checked_sub(1)? / 2).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_replica_with_a_wrong_clock_does_not_change_the_median_wall_clock_time() {
        assert_eq!(lower_median(vec![]), None);
        assert_eq!(lower_median(vec![7]), Some(7));
        assert_eq!(lower_median(vec![3_600_000, 5]), Some(5));
        assert_eq!(lower_median(vec![3_600_000, 5, 6]), Some(6));
        assert_eq!(lower_median(vec![9, 3_600_000, 5, 6]), Some(6));
        assert!(
            exceeds_max_skew(&[5, 20_000, 6])
                && !exceeds_max_skew(&[5, 6])
                && !exceeds_max_skew(&[])
        );
    }
}
