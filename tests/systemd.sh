#!/usr/bin/env bash
# Verifies the units in deploy/systemd without a running systemd. systemd ignores mistyped directives, so a typo
# could silently disable part of the sandbox.
set -euo pipefail
cd "$(dirname "$0")/.."

if ! command -v systemd-analyze >/dev/null; then
    echo "systemd: SKIPPED: no systemd-analyze; it comes with the package systemd"
    exit 0
fi
# Maximum exposure score of each unit, in tenths (0 to 100). Raising a limit needs a justification in the unit.
most_exposed=(navarch.service=20 navarch-agent.service=30 navarch-repair@.service=64)

root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
# Build a temporary root that contains the executables that the units reference.
mkdir -p "$root/usr/bin" "$root/usr/lib/systemd" "$root/etc/systemd/system"
for units in /usr/lib/systemd/system /lib/systemd/system; do
    if [ -d "$units" ]; then
        cp -r "$units" "$root/usr/lib/systemd/"
        break
    fi
done
cp deploy/systemd/*.service deploy/systemd/*.socket "$root/etc/systemd/system"
printf '#!/bin/sh\n' >"$root/usr/bin/navarch"
chmod 755 "$root/usr/bin/navarch"
install -D "$root/usr/bin/navarch" "$root/bin/sh"
install -D deploy/systemd/navarch-repair "$root/usr/lib/navarch/navarch-repair"

for entry in "${most_exposed[@]}"; do
    unit=${entry%=*}
    # `systemd-analyze verify` exits with 0 after warning about an unknown directive, so any output is a failure.
    output=$(systemd-analyze verify --root="$root" "$unit" 2>&1) || { echo "systemd: $unit: $output"; exit 1; }
    [ -z "$output" ] || { echo "systemd: $unit: $output"; exit 1; }
    if ! systemd-analyze security --help | grep -e --offline >/dev/null; then
        echo "systemd: $unit is well formed; SKIPPED: its exposure: this systemd-analyze has no --offline"
        continue
    fi
    # --threshold is in tenths of the exposure score.
    security=(systemd-analyze security --offline=true --root="$root" --no-pager)
    report=$("${security[@]}" --threshold="${entry#*=}" "$unit") || {
        printf '%s\nsystemd: %s exceeds its exposure limit\n' "$report" "$unit"
        exit 1
    }
    echo "systemd: $unit: $(tail -n 1 <<<"$report")"
done
for unit in deploy/systemd/*.service; do
    [[ " ${most_exposed[*]} " == *" ${unit##*/}="* ]] || { echo "systemd: $unit is not verified"; exit 1; }
done
if systemd-sysusers --help 2>/dev/null | grep -e --dry-run >/dev/null; then
    mkdir -p "$root/etc"
    systemd-sysusers --dry-run --root="$root" "$PWD/deploy/systemd/navarch.sysusers" >/dev/null
    echo "systemd: navarch.sysusers: well formed"
fi
