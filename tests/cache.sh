# shellcheck shell=bash disable=SC2034
# Sourced by the scripts that keep slow downloads and builds between runs. The cache is outside the clone, so that a fresh clone
# can use it, and it is safe to delete.
cache=${XDG_CACHE_HOME:-$HOME/.cache}/navarch

# Prints a short hash of standard input, for use as a cache key.
digest() { sha256sum | cut -c1-12; }

# Arguments for cargo when it builds another commit in this clone's build folder. The different profile gives that commit's
# crates their own artifacts, while third-party libraries, which have no debug information anyway, are still shared.
separate_artifacts=(--config 'profile.dev.debug="line-directives-only"')
