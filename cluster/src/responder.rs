//! Delivers responses from the Raft thread to callers on other threads.
//!
//! Waking a task on another runtime costs a system call, and that runtime then writes each response
//! to its socket before it takes the next. The responses of a batch are therefore passed to each
//! runtime together.

use tokio::{runtime::Handle, sync::oneshot};

/// A one-shot sender that records its receiver's runtime.
pub(crate) struct Responder<T> {
    sender: oneshot::Sender<T>,
    runtime: Option<Handle>,
}

impl<T: Send + 'static> Responder<T> {
    /// Creates a channel whose receiver the calling task awaits.
    pub(crate) fn channel() -> (Self, oneshot::Receiver<T>) {
        let (sender, receiver) = oneshot::channel();
        (Self { sender, runtime: Handle::try_current().ok() }, receiver)
    }

    /// Returns whether the caller has stopped waiting.
    pub(crate) fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    /// Sends each response, ignoring callers that have stopped waiting.
    pub(crate) fn send_all(answers: impl IntoIterator<Item = (Self, T)>) {
        let here = Handle::try_current().ok().map(|runtime| runtime.id());
        let mut by_runtime: Vec<(Handle, Vec<_>)> = Vec::new();
        for (Self { sender, runtime }, answer) in answers {
            let Some(runtime) = runtime.filter(|runtime| Some(runtime.id()) != here) else {
                let _ = sender.send(answer);
                continue;
            };
            match by_runtime.iter_mut().find(|(known, _)| known.id() == runtime.id()) {
                Some((_, batch)) => batch.push((sender, answer)),
                None => by_runtime.push((runtime, vec![(sender, answer)])),
            }
        }
        for (runtime, batch) in by_runtime {
            runtime.spawn(async move {
                for (sender, answer) in batch {
                    let _ = sender.send(answer);
                }
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::runtime::Builder;

    use super::*;

    #[test]
    fn dropped_caller_or_runtime_does_not_block_delivery_of_the_other_responses_in_a_batch() {
        let runtimes = [(); 3].map(|()| Builder::new_current_thread().build().unwrap());
        let channels =
            (0..9).map(|number| runtimes[number % 3].block_on(async { Responder::channel() }));
        let (responders, mut receivers): (Vec<_>, Vec<_>) = channels.unzip();
        let [here, other, gone] = runtimes;
        drop(gone);
        receivers[1].close();
        here.block_on(async { Responder::send_all(responders.into_iter().zip(0..)) });
        for number in [0, 3, 6, 4, 7] {
            assert_eq!(other.block_on(&mut receivers[number]), Ok(number));
        }
    }
}
