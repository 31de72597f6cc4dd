#!/usr/bin/env bash
# Installs the third-party programs that tests use, and links them as target/peers: gRPC and cloud clients, moto, etcd,
# Prometheus, sshd, Kubernetes, Slurm and cargo subcommands. The installation is cached by the hash of its inputs. A program
# that cannot be installed is reported and tried again on the next run. In CI, this also installs some system packages.
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/tests/cache.sh"
home=$cache/peers/$({ cat "$root"/tests/peers/{install.sh,requirements.txt} && python3 --version; } | digest)
mkdir -p "$home" "$root/target"
exec 9>"$home/lock" && flock 9
[ -L "$root/target/peers" ] || rm -rf "$root/target/peers"
ln -sfn "$home" "$root/target/peers"

if [ ! -f "$home/python-installed" ]; then
    python3 -m venv "$home"
    "$home/bin/pip" install --quiet --disable-pip-version-check --no-compile --requirement "$root/tests/peers/requirements.txt"
    touch "$home/python-installed"
    echo "installed in $home: Python packages"
fi

is_ci_root() {
    [ -n "${CI:-}" ] && [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null
}

# A new machine has no package lists, or outdated ones.
has_package_lists=
update_package_lists() {
    if [ -z "$has_package_lists" ] && is_ci_root; then apt-get update --quiet=2; fi
    has_package_lists=yes
}
[ -x "$home/slurm/usr/sbin/slurmctld" ] || update_package_lists

# Debian's package is unpacked instead of installed, because installing it would start a service.
if [ ! -x "$home/prometheus/usr/bin/prometheus" ]; then
    download=$(mktemp -d)
    if (cd "$download" && apt-get download prometheus && dpkg-deb -x prometheus_*.deb "$home/prometheus") \
        >"$download/log" 2>&1; then
        echo "installed in $home/prometheus: $("$home/prometheus/usr/bin/prometheus" --version 2>&1 | sed -n 1p)"
    else
        echo "no prometheus: $(tail -n 1 "$download/log"); its test will be skipped" >&2
    fi
    rm -rf "$download"
fi

if [ ! -x "$home/plugins/usr/lib/nagios/plugins/check_disk" ]; then
    download=$(mktemp -d)
    if (cd "$download" && apt-get download monitoring-plugins-basic && dpkg-deb -x ./*.deb "$home/plugins") >"$download/log" 2>&1; then
        echo "installed in $home/plugins: monitoring plugins"
    else
        echo "no monitoring plugins: $(tail -n 1 "$download/log"); their test will be skipped" >&2
    fi
    rm -rf "$download"
fi

# The InfiniBand simulator needs no kernel support.
if [ ! -x "$home/infiniband/usr/sbin/ibnetdiscover" ]; then
    download=$(mktemp -d)
    if (cd "$download" && apt-get download ibsim-utils libumad2sim0 infiniband-diags libibnetdisc5 libibmad5 libibumad3 &&
        for package in *.deb; do dpkg-deb -x "$package" unpacked || exit 1; done &&
        rm -rf "$home/infiniband" && mv unpacked "$home/infiniband") >"$download/log" 2>&1; then
        echo "installed in $home/infiniband: ibsim and ibnetdiscover"
    else
        echo "no ibsim: $(tail -n 1 "$download/log"); its test will be skipped" >&2
    fi
    rm -rf "$download"
fi

# sshd is unpacked too, with the one library that it needs.
if [ ! -x /usr/sbin/sshd ] && [ ! -x "$home/openssh/usr/sbin/sshd" ]; then
    download=$(mktemp -d)
    if (cd "$download" && apt-get download openssh-server libwrap0 &&
        for package in *.deb; do dpkg-deb -x "$package" "$home/openssh" || exit 1; done) >"$download/log" 2>&1; then
        echo "installed in $home/openssh: sshd"
    else
        echo "no sshd: $(tail -n 1 "$download/log"); its tests will be skipped" >&2
    fi
    rm -rf "$download"
fi
# Tests use bin/sshd, which runs the system's sshd or the unpacked one.
if [ -x /usr/sbin/sshd ]; then
    ln -sf /usr/sbin/sshd "$home/bin/sshd"
elif [ -x "$home/openssh/usr/sbin/sshd" ]; then
    rm -f "$home/bin/sshd"
    cat >"$home/bin/sshd" <<END
#!/bin/sh
LD_LIBRARY_PATH="$home/openssh/usr/lib/$(uname -m)-linux-gnu" exec "$home/openssh/usr/sbin/sshd" "\$@"
END
    chmod +x "$home/bin/sshd"
fi

# Prebuilt cargo subcommands. Without micromamba, .ci/run builds the ones that it needs, and tests/run.sh uses `cargo test`.
if [ ! -x "$home/tools/bin/cargo-deny" ] && command -v micromamba >/dev/null; then
    micromamba create --yes --quiet --prefix "$home/tools" --channel conda-forge \
        cargo-deny=0.19.0 cargo-machete=0.9.1 'cargo-nextest>=0.9.132' >/dev/null 2>&1 ||
        echo "cannot install cargo-deny, cargo-machete and cargo-nextest from conda-forge" >&2
fi

# Kubernetes comes from conda-forge. Its Pods need Debian's network plugins, and busybox as their process.
if [ ! -x "$home/kubernetes/bin/kubelet" ]; then
    if command -v micromamba >/dev/null && micromamba create --yes --quiet --prefix "$home/kubernetes" \
        --channel conda-forge 'kubernetes-server>=1.34,<1.35' >/dev/null 2>&1; then
        echo "installed in $home/kubernetes: $("$home/kubernetes/bin/kubelet" --version)"
    else
        echo "cannot install Kubernetes, which needs micromamba; its tests will be skipped" >&2
    fi
fi
if [ -x "$home/kubernetes/bin/kubelet" ] && [ ! -x "$home/kubernetes/bin/busybox" ]; then
    download=$(mktemp -d)
    if (cd "$download" && apt-get download containernetworking-plugins busybox-static &&
        for package in *.deb; do dpkg-deb -x "$package" unpacked || exit 1; done &&
        cp -r unpacked/usr/lib/cni "$home/kubernetes/" && cp unpacked/bin/busybox "$home/kubernetes/bin/") \
        >"$download/log" 2>&1; then
        echo "installed in $home/kubernetes: network plugins and busybox"
    else
        echo "no network plugins: $(tail -n 1 "$download/log"); the Kubernetes provider test will be skipped" >&2
    fi
    rm -rf "$download"
fi

# When root runs sshd, it needs this user and this directory, which installing the package would create.
if [ "$(id -u)" = 0 ]; then
    id sshd >/dev/null 2>&1 ||
        useradd --system --no-create-home --home-dir /run/sshd --shell /usr/sbin/nologin sshd ||
        echo "cannot create the user sshd; the SSH tests will be skipped" >&2
    mkdir -p /run/sshd
fi

# Unpacks Debian 13's Slurm and its dependencies as a root file system for slurm.sh. Debian 12's Slurm has no JWT support.
unpack_slurm() {
    mkdir -p lists/partial cache/archives/partial
    touch status
    mirror=$(apt-get indextargets --format "\$(REPO_URI)" 'Created-By: Packages' 'Origin: Debian' | grep -v security | sed -n 1p)
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror trixie main" >sources.list
    set -- -qyo "Dir::State::status=$PWD/status" -o "Dir::State::lists=$PWD/lists" -o "Dir::Cache=$PWD/cache" \
        -o "Dir::Etc::sourcelist=$PWD/sources.list" -o Dir::Etc::sourceparts=- -o APT::Install-Recommends=0
    apt-get "$@" update && apt-get "$@" --download-only install \
        slurmctld slurmd slurmrestd slurm-client slurm-wlm-jwt-plugin munge bash coreutils \
        slurmdbd slurm-wlm-mysql-plugin mariadb-server-core || return 1
    rm -rf "$home/slurm"
    mkdir -p "$home/slurm/s" "$home/slurm/proc" "$home/slurm/dev" "$home/slurm/usr"
    for folder in bin sbin lib lib64; do
        mkdir "$home/slurm/usr/$folder" && ln -s "usr/$folder" "$home/slurm/$folder" || return 1
    done
    for package in cache/archives/*.deb; do
        dpkg-deb --fsys-tarfile "$package" | tar -xC "$home/slurm" --keep-directory-symlink || return 1
    done
    echo root:x:0:0::/:/bin/sh >"$home/slurm/etc/passwd"
    echo root:x:0: >"$home/slurm/etc/group"
    touch "$home/slurm/etc/hosts"
    ln -sf bash "$home/slurm/usr/bin/sh"
    # Debian's alternatives would create these links. The last one marks the installation as complete.
    for program in slurmd slurmstepd slurmctld; do
        ln -s "$program-wlm" "$home/slurm/usr/sbin/$program" || return 1
    done
}
if [ ! -x "$home/slurm/usr/sbin/slurmctld" ]; then
    download=$(mktemp -d)
    if (cd "$download" && unpack_slurm) >"$download/log" 2>&1; then
        echo "installed in $home/slurm: slurmctld"
    else
        echo "no Slurm: $(tail -n 1 "$download/log"); its tests will be skipped" >&2
    fi
    rm -rf "$download"
fi

# These programs work only when installed on the system, so only a CI machine gets them.
missing=()
for entry in chromium:chromium chromedriver:chromium-driver mmdebstrap:mmdebstrap strace:strace systemd-analyze:systemd; do
    command -v "${entry%:*}" >/dev/null || missing+=("${entry#*:}")
done
if [ ${#missing[@]} -gt 0 ]; then
    if is_ci_root; then
        update_package_lists
        DEBIAN_FRONTEND=noninteractive apt-get install --quiet=2 --yes --no-install-recommends "${missing[@]}" >/dev/null
        echo "installed: ${missing[*]}"
    else
        echo "checks that need these Debian packages will be skipped: ${missing[*]}" >&2
    fi
fi
