#!/usr/bin/env bash
# Installs each kind of package as a user does, and runs `navarch dev` from an empty folder with what was installed:
# without it a missing file or library would show on a user's machine first.
#
#   tests/packages.sh [debian] [image] [cargo]      # all, unless some are named
#
# Takes the program that NAVARCH names, else target/dist/navarch; `cargo` compiles one of its own from a clone of HEAD.
set -euo pipefail
cd "$(dirname "$0")/.."

work=$(mktemp -d)
log=$work/log
terminal='' image=''
clean() {
    [ -z "$terminal" ] || kill "$terminal" 2>/dev/null || true
    if [ -n "$image" ]; then
        docker rm --force "$image" >/dev/null 2>&1 || true
        docker image rm --force "$image" >/dev/null 2>&1 || true
    fi
    rm -rf --one-file-system "$work"
}
trap clean EXIT
trap 'exit 130' INT TERM

say() { printf 'packages: %3s s: %s\n' "$SECONDS" "$1"; }
fail() {
    say "FAILED: $1"
    [ ! -s "$log" ] || tail -n 50 "$log"
    exit 1
}

# Runs the command $1 in a terminal until all replicas list machines, then presses Ctrl-C. The other arguments are how
# `navarch` is called meanwhile.
dev_serves() {
    local command=$1 code=0 deadline=$((SECONDS + 90)) port
    shift
    mkfifo "$work/keys"
    # Open for both ways, so that neither end waits for the other.
    exec 9<>"$work/keys"
    script --quiet --flush --return --command "$command" "$log" <&9 >/dev/null &
    terminal=$!
    for port in 50051 50052 50053; do
        until [ -n "$("$@" --server "127.0.0.1:$port" list --output name 2>"$work/error")" ]; do
            kill -0 "$terminal" 2>/dev/null || fail "dev ended by itself"
            [ "$SECONDS" -lt "$deadline" ] || fail "port $port lists no node: $(cat "$work/error")"
            sleep 0.2
        done
    done
    "$@" status >"$work/status" 2>&1 || fail "status: $(cat "$work/status")"
    sed 's/^/    /' "$work/status"
    printf '\003' >&9
    wait "$terminal" || code=$?
    terminal=''
    exec 9>&-
    rm "$work/keys"
    [ "$code" -eq 0 ] || fail "dev ended with code $code after Ctrl-C"
    say "dev served, and ended with Ctrl-C"
}

# The same for a program of this machine, where nothing else has its ports and nothing outlives it. The arguments are
# a folder to run in, a root, and a user of that root.
dev_serves_apart() {
    unshare --net --mount --pid --fork --kill-child --mount-proc "$0" --apart "$@" ||
        fail "$2 does not serve"
}
if [ "${1:-}" = --apart ]; then
    ip link set lo up
    [ "$3" = / ] || mount -t proc proc "$3/proc"
    within=(chroot --userspec="$4" "$3" env --chdir="$2" HOME="$2" PATH="$PATH" navarch)
    dev_serves "${within[*]} dev" "${within[@]}"
    sleep 0.2
    ! pgrep -x navarch >/dev/null || fail "dev left processes running"
    exit
fi

# The installed program for the two repairs that take root, as navarch-repair.socket starts it, with others in the place of those that
# it calls.
repairs() {
    local root=$1 said
    printf '#!/bin/sh\necho "$0 $*" | sed s,.*/,,\n' >"$work/stand-in"
    install -m 755 "$work/stand-in" "$root/usr/local/bin/nvidia-smi"
    install -m 755 "$work/stand-in" "$root/usr/local/bin/systemctl"
    for action in reset-gpu reboot 'rm -rf /'; do
        said+=$(chroot "$root" /usr/lib/navarch/navarch-repair <<<"$action")$'\n'
    done
    rm "$root"/usr/local/bin/{nvidia-smi,systemctl}
    for expected in 'nvidia-smi --gpu-reset' 'systemctl start nvidia-persistenced' 'systemctl --no-block reboot' 'exit 1'; do
        grep -qFx -e "$expected" <<<"$said" || { echo "$said" >"$log"; fail "repairs: no \"$expected\""; }
    done
    chroot "$root" getent group navarch-repair >"$log" 2>&1 || fail "there is no group navarch-repair"
    say "the installed program resets GPUs and restarts the machine, and does nothing else"
}

debian() {
    local package base=target/tools/debian.tar root=$work/root
    if [ "$(id -u)" -ne 0 ] || ! command -v mmdebstrap >/dev/null; then
        say "SKIPPED: the Debian package: it takes root and mmdebstrap"
        return
    fi
    # Nobody keeps this one, and the best compression takes half a minute.
    DPKG_DEB_COMPRESSOR_LEVEL=1 deploy/debian.sh --binary "$program" --out "$work/packages" >"$work/built" 2>"$log" ||
        fail "deploy/debian.sh"
    package=$(sed -n 1p "$work/built")
    say "${package##*/} has $(stat --format %s "$package") bytes"
    if command -v lintian >/dev/null; then
        lintian --allow-root --fail-on error,warning "$package" >"$log" 2>&1 || fail "lintian"
        say "lintian finds nothing"
    fi
    if [ ! -e "$base" ]; then
        mkdir -p "${base%/*}"
        # shellcheck source=/dev/null
        mmdebstrap --quiet --variant=apt "$(. /etc/os-release && echo "$VERSION_CODENAME")" "${base%.tar}.new.tar" 2>"$log" ||
            fail "mmdebstrap"
        mv "${base%.tar}.new.tar" "$base"
    fi
    mkdir "$root"
    tar --extract --file "$base" --directory "$root"
    cp "$package" "$root/root"
    # What every machine has.
    cp /etc/resolv.conf /etc/hosts "$root/etc"
    chroot "$root" sh -ec 'cd /root && apt-get update && apt-get install --yes --no-install-recommends ./navarch_*.deb &&
        useradd --create-home somebody' >"$log" 2>&1 || fail "apt install"
    [ "$(chroot "$root" stat --format '%U:%G %a' /etc/navarch/tls)" = "root:navarch 750" ] || fail "who may read /etc/navarch/tls"
    install -m 644 /dev/null "$root/etc/navarch/ca.pem"
    chroot --userspec=somebody "$root" sh -c 'cat /etc/navarch/ca.pem && ! ls /etc/navarch' >"$log" 2>&1 ||
        fail "the agent's user must read /etc/navarch/ca.pem, and must not list that folder"
    say "apt has installed it"
    repairs "$root"
    dev_serves_apart /home/somebody "$root" somebody
    chroot "$root" apt-get purge --yes navarch >"$log" 2>&1 || fail "apt purge"
    [ ! -e "$root/usr/bin/navarch" ] || fail "apt purge leaves the program"
    say "apt has removed it"
}

image() {
    if ! docker info >/dev/null 2>&1; then
        say "SKIPPED: the image: no Docker daemon answers"
        return
    fi
    image=navarch-packages-$$
    deploy/image.sh --binary "$program" --tag "$image" >"$log" 2>&1 || fail "deploy/image.sh"
    say "$(tail -n 1 "$log")"
    dev_serves "docker run --name $image --interactive --tty $image dev" docker exec "$image" navarch
}

cargo_install() {
    git clone --quiet . "$work/clone"
    cargo install --quiet --locked --git "file://$work/clone" --root "$work/usr" navarch 2>"$log" || fail "cargo install"
    [ "$(ls "$work/usr/bin")" = navarch ] || fail "cargo install gives $(ls "$work/usr/bin")"
    say "cargo install gives navarch alone, $(stat --format %s "$work/usr/bin/navarch") bytes"
    mkdir "$work/empty"
    PATH=$work/usr/bin:$PATH dev_serves_apart "$work/empty" / "$(id -u):$(id -g)"
}

[ $# -gt 0 ] || set -- debian image cargo
if [ "$*" != cargo ]; then
    program=${NAVARCH:-target/dist/navarch}
    [ -x "$program" ] || fail "there is no program $program: cargo build --profile dist --locked --bin navarch"
fi
for kind in "$@"; do
    case $kind in
    debian | image) "$kind" ;;
    cargo) cargo_install ;;
    *) fail "$kind is no kind of package; see the head of $0" ;;
    esac
done
