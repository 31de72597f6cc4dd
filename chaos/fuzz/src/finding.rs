use std::{
    any::Any,
    cell::Cell,
    fs,
    hash::{DefaultHasher, Hash as _, Hasher as _},
    io,
    panic::{self, AssertUnwindSafe},
    path::{Path, PathBuf},
    sync::Once,
};

/// Maximum number of attempts to shrink a failing input.
const TRIES: usize = 2_000;

thread_local! {
    static QUIET: Cell<bool> = const { Cell::new(false) };
}

/// Runs `check` on `input` and returns its panic message, if any, without printing it.
pub(crate) fn failure(check: &dyn Fn(&[u8]), input: &[u8]) -> Option<String> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let usual = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if !QUIET.get() {
                usual(info);
            }
        }));
    });
    QUIET.set(true);
    let done = panic::catch_unwind(AssertUnwindSafe(|| check(input)));
    QUIET.set(false);
    done.err().map(|payload| panic_message(&*payload))
}

fn panic_message(payload: &(dyn Any + Send)) -> String {
    let text = payload.downcast_ref::<String>().map(String::as_str);
    let text = text.or_else(|| payload.downcast_ref::<&str>().copied());
    text.unwrap_or("panic with a non-string payload").to_owned()
}

/// Shrinks a failing input by removing progressively smaller chunks.
pub(crate) fn shorten(check: &dyn Fn(&[u8]), mut input: Vec<u8>) -> Vec<u8> {
    let mut tries = 0;
    let mut part = input.len() / 2;
    while part > 0 {
        let mut at = 0;
        while at < input.len() && tries < TRIES {
            tries += 1;
            let end = (at + part).min(input.len());
            let shorter = [&input[..at], &input[end..]].concat();
            match failure(check, &shorter) {
                Some(_) => input = shorter,
                None => at += part,
            }
        }
        part /= 2;
    }
    input
}

/// Saves `input` to the corpus of the target `name`, so that later runs replay it.
pub(crate) fn keep(name: &str, input: &[u8]) -> io::Result<PathBuf> {
    let mut hasher = DefaultHasher::new();
    input.hash(&mut hasher);
    let folder = corpus(name);
    fs::create_dir_all(&folder)?;
    let path = folder.join(format!("found-{:016x}", hasher.finish()));
    fs::write(&path, input)?;
    Ok(path)
}

/// Returns the corpus directory of the target `name`.
pub(crate) fn corpus(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus").join(name)
}
