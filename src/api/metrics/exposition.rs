use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use navarch_host::{Clock, Instant, Spawner};
use tokio::sync::Mutex;

/// The rendered metrics are cached for this multiple of the time they took to render. Rendering
/// therefore uses at most a tenth of a CPU, regardless of the scrape rate.
const CACHE_FACTOR: u32 = 9;

/// Caches the rendered metrics and lets only one thread render at a time. Scrapes may be
/// unauthenticated and are expensive for a large fleet, so rendering per request would use
/// unbounded memory and threads.
#[derive(Clone, Default)]
pub(crate) struct Exposition {
    /// The rendering thread holds this lock until it finishes, even if the requester has
    /// disconnected.
    last: Arc<Mutex<Option<Text>>>,
}

#[derive(Clone)]
struct Text {
    text: Bytes,
    fresh_until: Instant,
}

impl Exposition {
    /// Returns the cached metrics text, calling `make` to render it again if it has expired.
    pub(crate) async fn text(
        &self,
        clock: &Clock,
        spawner: &dyn Spawner,
        make: impl FnOnce() -> String + Send + 'static,
    ) -> Bytes {
        let mut last = Arc::clone(&self.last).lock_owned().await;
        let clock = clock.clone();
        if let Some(last) = last.as_ref().filter(|last| clock.now() < last.fresh_until) {
            return last.text.clone();
        }
        // Rendering scans the whole fleet, so it runs off the connection's thread.
        let made = spawner.on_thread("metrics", move || {
            let started = clock.now();
            let text = Bytes::from(make());
            let took: Duration = clock.now().since(started);
            let fresh_until = clock.now() + took * CACHE_FACTOR;
            *last = Some(Text { text: text.clone(), fresh_until });
            text
        });
        match made {
            Ok(made) => made.await.unwrap_or_default(),
            Err(_) => Bytes::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{
        atomic::{AtomicUsize, Ordering},
        mpsc,
    };

    use futures::future::join_all;
    use navarch_host::SystemSpawner;

    use super::*;

    #[tokio::test]
    async fn concurrent_metrics_scrapes_share_one_rendered_response() {
        let (exposition, clock) = (Exposition::default(), Clock::system());
        let spawner = SystemSpawner::current();
        let (running, most) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicUsize::new(0)));
        let (proceed, waits) = mpsc::channel::<()>();
        let waits = Arc::new(std::sync::Mutex::new(waits));
        let make = || {
            let (running, most, waits) = (running.clone(), most.clone(), waits.clone());
            move || {
                most.fetch_max(running.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
                waits.lock().unwrap().recv().unwrap();
                running.fetch_sub(1, Ordering::SeqCst);
                "text".to_owned()
            }
        };
        // The thread that renders the metrics keeps running when its scrape is canceled, and the
        // next scrape must wait for it.
        let gone = exposition.text(&clock, &*spawner, make());
        assert!(clock.timeout(Duration::from_millis(20), gone).await.is_err());
        let all = join_all((0..20).map(|_| exposition.text(&clock, &*spawner, make())));
        let release = async {
            clock.sleep(Duration::from_millis(50)).await;
            for _ in 0..21 {
                proceed.send(()).unwrap();
            }
        };
        let (texts, ()) = tokio::join!(all, release);
        assert!(texts.iter().all(|text| text == "text"));
        assert_eq!(most.load(Ordering::SeqCst), 1);
        assert!(
            texts[1..].iter().all(|text| text.as_ptr() == texts[0].as_ptr()),
            "all scrapes must share one buffer"
        );
    }
}
