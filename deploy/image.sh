#!/usr/bin/env bash
# Builds the container image from an existing binary. Requires no compiler, packages or registry.
#
#   deploy/image.sh [--binary target/dist/navarch] [--tag navarch:dev] [--base scratch] [--context DIR]
#
# With the default base, the image contains the binary, its shared libraries and this host's CA certificates. With
# another base, such as `--base debian:12-slim`, the libraries come from that image, whose glibc must be at least as
# new as the one the binary was built with. `--context DIR` writes the build context to DIR without building.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)

binary=${NAVARCH:-$root/target/dist/navarch} tag=navarch:dev base=scratch context=
usage() {
    echo "image.sh: $1; see the usage in $0" >&2
    exit 2
}
while [ $# -gt 0 ]; do
    [ $# -ge 2 ] || usage "$1 takes a value"
    case $1 in
    --binary) binary=$2 ;;
    --tag) tag=$2 ;;
    --base) base=$2 ;;
    --context) context=$2 ;;
    *) usage "unknown argument $1" ;;
    esac
    shift 2
done
[ -x "$binary" ] ||
    usage "binary $binary not found: run cargo build --profile dist --locked --bin navarch, or pass --binary"

# UID that the image runs as. Root owns everything except the data and certificate directories.
user=65532
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
rootfs=$work/rootfs
mkdir -p "$rootfs/usr/bin" "$rootfs/etc/navarch/tls" "$rootfs/var/lib/navarch"
chmod 700 "$rootfs/var/lib/navarch"

# Symbols are kept for panic backtraces. Debug info, which is 80% of the file, is removed.
strip --strip-debug -o "$rootfs/usr/bin/navarch" "$binary" 2>/dev/null || {
    echo "image.sh: strip failed or is missing; the image will be several times larger" >&2
    cp "$binary" "$rootfs/usr/bin/navarch"
}
chmod 755 "$rootfs/usr/bin/navarch"

# Copies a library to the path that the loader uses, following symlinks.
library() {
    mkdir -p "$rootfs$(dirname "$1")"
    cp -L "$1" "$rootfs$1"
    chmod 755 "$rootfs$1"
}

if [ "$base" = scratch ]; then
    # ldd prints `name => /path (address)` for libraries and `/path (address)` for the loader. A static binary has
    # neither.
    ldd "$binary" | sed -n 's/^[^/]*\(\/[^ ]*\) (0x.*/\1/p' >"$work/libraries" || true
    while read -r path; do
        library "$path"
    done <"$work/libraries"
    # The host's NVML and nvidia-smi, which the agent uses, also need these libraries.
    while read -r path; do
        for name in libdl.so.2 libm.so.6 libpthread.so.0 librt.so.1; do
            [ ! -e "${path%/*}/$name" ] || library "${path%/*}/$name"
        done
    done < <(grep '/libc\.so' "$work/libraries" || true)

    printf 'root:x:0:0::/:/nonexistent\nnavarch:x:%s:%s::/var/lib/navarch:/nonexistent\n' \
        "$user" "$user" >"$rootfs/etc/passwd"
    printf 'root:x:0:\nnavarch:x:%s:\n' "$user" >"$rootfs/etc/group"
    printf 'hosts: files dns\n' >"$rootfs/etc/nsswitch.conf"
    ca_bundle=/etc/ssl/certs/ca-certificates.crt
    if [ -r "$ca_bundle" ]; then
        mkdir -p "$rootfs/etc/ssl/certs"
        cp -L "$ca_bundle" "$rootfs$ca_bundle"
    else
        echo "image.sh: $ca_bundle not found; replicas will trust only providers that have a ca_file" >&2
    fi
fi

# The archive is reproducible. The directories owned by the image's user are appended in a second step. Directories
# of the base image that are not in the archive keep their modes.
pack() {
    tar --sort=name --mtime=@0 --numeric-owner --format=gnu -C "$rootfs" -f "$work/rootfs.tar" "$@"
}
pack --create --owner=0 --group=0 --exclude=./var/lib/navarch --exclude=./etc/navarch/tls .
pack --append --owner="$user" --group="$user" ./var/lib/navarch ./etc/navarch/tls

if [ -n "$context" ]; then
    mkdir -p "$context"
    cp "$work/rootfs.tar" "$root/deploy/Dockerfile" "$context"
    echo "image.sh: $context is ready for docker build"
    exit 0
fi
mkdir "$work/context"
mv "$work/rootfs.tar" "$work/context"
version=$("$binary" version --output name 2>/dev/null) || version=unknown
revision=$(git -C "$root" rev-parse HEAD 2>/dev/null) || revision=unknown
# Cached steps would be shared with other builds, which fail if this image is removed while they use them.
docker build --quiet --no-cache --file "$root/deploy/Dockerfile" --tag "$tag" --build-arg "BASE=$base" \
    --build-arg "VERSION=$version" --build-arg "REVISION=$revision" "$work/context"
echo "image.sh: $tag is $(docker image inspect --format '{{.Size}}' "$tag") bytes"
