#!/bin/sh
# A rustdoc that writes JSON, for `RUSTDOC=... cargo doc`. The format is unstable, so it needs RUSTC_BOOTSTRAP. Only rustdoc
# gets that variable: if cargo saw it, build scripts would run again and every dependency would be recompiled.
RUSTC_BOOTSTRAP=1 exec rustdoc "$@" -Z unstable-options --output-format json --document-private-items --document-hidden-items
