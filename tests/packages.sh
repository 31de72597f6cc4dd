#!/usr/bin/env bash
# Installs each kind of package as a user would, and runs the installed `navarch dev` in an empty directory, to detect
# missing files or libraries.
#
#   tests/packages.sh [debian] [image] [cargo]      # default: all
#
# Uses the binary in NAVARCH, or target/dist/navarch. `cargo` builds a separate binary from a clone of HEAD.
set -euo pipefail
cd "$(dirname "$0")/.."
. tests/cache.sh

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

progress() { printf 'packages: %3s s: %s\n' "$SECONDS" "$1"; }
fail() {
    [ ! -s "$log" ] || tail -n 50 "$log"
    progress "FAILED: $1"
    exit 1
}

# Runs command $1 in a terminal until all replicas list nodes, then sends Ctrl-C. The remaining arguments are the
# command that invokes `navarch`.
dev_serves() {
    local command=$1 code=0 deadline=$((SECONDS + 90)) port
    shift
    mkfifo "$work/keys"
    # Opening the FIFO read-write avoids blocking until the other end is opened.
    exec 9<>"$work/keys"
    script --quiet --flush --return --command "$command" "$log" <&9 >/dev/null &
    terminal=$!
    for port in 50051 50052 50053; do
        until [ -n "$("$@" --server "127.0.0.1:$port" list --output name 2>"$work/error")" ]; do
            kill -0 "$terminal" 2>/dev/null || fail "dev exited unexpectedly"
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
    [ "$code" -eq 0 ] || fail "dev exited with code $code after Ctrl-C"
    progress "dev served, and exited on Ctrl-C"
}

# Runs dev_serves in new namespaces, which prevent port conflicts and leftover processes. The arguments are the working
# directory, the root directory, and the user.
dev_serves_isolated() {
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

# Runs the installed navarch-repair script as navarch-repair.socket would, with stubs for nvidia-smi and systemctl.
repairs() {
    local root=$1 output
    printf '#!/bin/sh\necho "$0 $*" | sed s,.*/,,\n' >"$work/stub"
    install -m 755 "$work/stub" "$root/usr/local/bin/nvidia-smi"
    install -m 755 "$work/stub" "$root/usr/local/bin/systemctl"
    for action in reset-gpu reboot 'rm -rf /'; do
        output+=$(chroot "$root" /usr/lib/navarch/navarch-repair <<<"$action")$'\n'
    done
    rm "$root"/usr/local/bin/{nvidia-smi,systemctl}
    for expected in 'nvidia-smi --gpu-reset' 'systemctl start nvidia-persistenced' 'systemctl --no-block reboot' 'exit 1'; do
        grep -qFx -e "$expected" <<<"$output" || { echo "$output" >"$log"; fail "repairs: no \"$expected\""; }
    done
    chroot "$root" getent group navarch-repair >"$log" 2>&1 || fail "there is no group navarch-repair"
    progress "navarch-repair resets GPUs and restarts the machine, and does nothing else"
}

debian() {
    local package base release root=$work/root
    if [ "$(id -u)" -ne 0 ] || ! command -v mmdebstrap >/dev/null; then
        progress "SKIPPED: the Debian package: requires root and mmdebstrap"
        return
    fi
    # The package is temporary, and maximum compression would take 30 seconds.
    DPKG_DEB_COMPRESSOR_LEVEL=1 deploy/debian.sh --binary "$binary" --out "$work/packages" >"$work/built" 2>"$log" ||
        fail "deploy/debian.sh"
    package=$(sed -n 1p "$work/built")
    progress "${package##*/} has $(stat --format %s "$package") bytes"
    if command -v lintian >/dev/null; then
        lintian --allow-root --fail-on error,warning "$package" >"$log" 2>&1 || fail "lintian"
        progress "lintian finds nothing"
    fi
    # shellcheck source=/dev/null
    release=$(. /etc/os-release && echo "$VERSION_CODENAME")
    base=$cache/debian/$release.tar
    if [ ! -e "$base" ]; then
        mkdir -p "${base%/*}"
        mmdebstrap --quiet --variant=apt "$release" "${base%.tar}.$$.tar" 2>"$log" || fail "mmdebstrap"
        mv "${base%.tar}.$$.tar" "$base"
    fi
    mkdir "$root"
    tar --extract --file "$base" --directory "$root"
    cp "$package" "$root/root"
    # apt needs name resolution inside the chroot.
    cp /etc/resolv.conf /etc/hosts "$root/etc"
    chroot "$root" sh -ec 'cd /root && apt-get update && apt-get install --yes --no-install-recommends ./navarch_*.deb &&
        useradd --create-home tester' >"$log" 2>&1 || fail "apt install"
    [ "$(chroot "$root" stat --format '%U:%G %a' /etc/navarch/tls)" = "root:navarch 750" ] || fail "wrong /etc/navarch/tls access"
    install -m 644 /dev/null "$root/etc/navarch/ca.pem"
    chroot --userspec=tester "$root" sh -c 'cat /etc/navarch/ca.pem && ! ls /etc/navarch' >"$log" 2>&1 ||
        fail "the agent's user must read /etc/navarch/ca.pem, and must not list that folder"
    progress "apt installed the package"
    repairs "$root"
    dev_serves_isolated /home/tester "$root" tester
    chroot "$root" apt-get purge --yes navarch >"$log" 2>&1 || fail "apt purge"
    [ ! -e "$root/usr/bin/navarch" ] || fail "apt purge left the binary installed"
    progress "apt removed the package"
}

image() {
    if ! docker info >/dev/null 2>&1; then
        progress "SKIPPED: the image: the Docker daemon is not reachable"
        return
    fi
    image=navarch-packages-$$
    deploy/image.sh --binary "$binary" --tag "$image" >"$log" 2>&1 || fail "deploy/image.sh"
    progress "$(tail -n 1 "$log")"
    dev_serves "docker run --name $image --interactive --tty $image dev" docker exec "$image" navarch
}

cargo_install() {
    git clone --quiet . "$work/clone"
    cargo install --quiet --locked --git "file://$work/clone" --root "$work/usr" navarch 2>"$log" || fail "cargo install"
    [ "$(ls "$work/usr/bin")" = navarch ] || fail "cargo install installed $(ls "$work/usr/bin")"
    progress "cargo install installed only navarch, $(stat --format %s "$work/usr/bin/navarch") bytes"
    mkdir "$work/empty"
    PATH=$work/usr/bin:$PATH dev_serves_isolated "$work/empty" / "$(id -u):$(id -g)"
}

[ $# -gt 0 ] || set -- debian image cargo
if [ "$*" != cargo ]; then
    binary=${NAVARCH:-target/dist/navarch}
    [ -x "$binary" ] || fail "binary $binary not found: cargo build --profile dist --locked --bin navarch"
fi
for kind in "$@"; do
    case $kind in
    debian | image) "$kind" ;;
    cargo) cargo_install ;;
    *) fail "unknown package kind $kind; see the usage in $0" ;;
    esac
done
