#!/usr/bin/env bash
# Runs every fuzz target on the corpus in `chaos/fuzz/corpus`, then on mutated inputs: `tests/fuzz.sh [INPUTS]`. The
# default is 20,000 inputs per target, with a new seed for each run. Inputs that cause a panic are added to the corpus.
set -euo pipefail
cd "$(dirname "$0")/.."

export NAVARCH_FUZZ_CASES=${1:-20000}
export NAVARCH_FUZZ_SEED=${NAVARCH_FUZZ_SEED:-$(od -An -N4 -tu4 /dev/urandom | tr -d ' ')}
echo "NAVARCH_FUZZ_CASES=$NAVARCH_FUZZ_CASES NAVARCH_FUZZ_SEED=$NAVARCH_FUZZ_SEED"
cargo test --quiet --workspace --locked --no-fail-fast --lib --test fleet --test navarch -- fuzz_ --nocapture
# Run the fleet's property tests with the same seed.
PROPTEST_RNG_SEED=$NAVARCH_FUZZ_SEED PROPTEST_CASES=$((NAVARCH_FUZZ_CASES / 10)) \
    cargo test --quiet --workspace --locked --test fleet -- random_proposal_sequences_keep_invariants
