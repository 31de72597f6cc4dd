#!/bin/sh
# Runs Slurm test clusters from the root file system that install.sh unpacks. Several can run concurrently. Needs root.
#
#   slurm.sh missing                          prints "SKIPPED: reason" if Slurm cannot run here
#   slurm.sh start FOLDER ADDRESS             starts slurmctld and slurmrestd on an address of this host, and writes
#                                             FOLDER/url (of slurmrestd) and FOLDER/jwt.key; logs are in FOLDER, too.
#                                             slurmrestd also listens on 127.0.0.1, with the same port
#   slurm.sh machine FOLDER NAME ID [NETNS]   runs a machine as node NAME until it is killed (SIGKILL), with 8
#                                             GPUs that are empty files; one for each network namespace
#   slurm.sh run FOLDER COMMAND...            runs sbatch, squeue, scontrol, scancel ... in FOLDER
#   slurm.sh stop FOLDER                      stops the cluster, its machines and its jobs
#
# Partition `train` has the machines, and 8 nodes in state FUTURE, so that jobs can wait while there is no machine:
#
#   slurm.sh run FOLDER sbatch --gpus=8 --wrap 'sleep 5'
#
# `start` adds the lines in the variable SLURM_SH_CONF to slurm.conf, and `machine` adds SLURM_SH_NODE to its `--conf`.
# If those lines set AccountingStorageType, `start` also runs slurmdbd and MariaDB.
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)/target/peers/slurm
verb=${1:?see the usage in this file}
[ "$verb" = missing ] || folder=$(cd "${2:?no folder}" && pwd)

free_port() {
    while port=$((20000 + $(od -An -N2 -tu2 /dev/urandom) % 12000)); listens "$port"; do :; done
    echo "$port"
}

listens() {
    grep -qs "^ *[0-9]*: [0-9A-F]*:$(printf %04X "$1") " /proc/net/tcp /proc/net/tcp6
}

# Runs a command in new namespaces, whose mounts and processes are removed when it exits.
isolated() {
    exec unshare --mount --uts --pid --fork --kill-child sh "$0" inside "$folder" "$@"
}

configure() {
    mkdir -p "$folder/state" "$folder/machines"
    (cd "$folder" && touch gpu0 gpu1 gpu2 gpu3 gpu4 gpu5 gpu6 gpu7)
    (umask 77 && head -c 32 /dev/urandom >"$folder/jwt.key" && head -c 1024 /dev/urandom >"$folder/munge.key")
    echo 'Name=gpu Type=h100 File=/s/gpu[0-7]' >"$folder/gres.conf"
    echo CgroupPlugin=disabled >"$folder/cgroup.conf"
    cat >"$folder/slurm.conf" <<END
ClusterName=test
SlurmctldHost=control($1)
SlurmctldPort=$(free_port)
SlurmdPort=$(free_port)
CommunicationParameters=NoCtldInAddrAny,NoInAddrAny
SlurmUser=root
AuthInfo=socket=/s/munge.sock
AuthAltTypes=auth/jwt
AuthAltParameters=jwt_key=/s/jwt.key
StateSaveLocation=/s/state
SlurmdSpoolDir=/s/machines/%n.spool
SlurmctldPidFile=/s/slurmctld.pid
SlurmctldLogFile=/s/slurmctld.log
SlurmdPidFile=/s/machines/%n.slurmd
SlurmdLogFile=/s/machines/%n.log
ProctrackType=proctrack/linuxproc
SelectTypeParameters=CR_Core
GresTypes=gpu
SlurmdParameters=config_overrides
SlurmdTimeout=20
ReturnToService=2
MaxNodeCount=64
NodeName=slot-[1-8] CPUs=8 RealMemory=1000 Gres=gpu:h100:8 Feature=training State=FUTURE
NodeSet=training Feature=training
PartitionName=train Nodes=training Default=YES
${SLURM_SH_CONF-}
END
}

# Writes the script that starts slurmdbd on address $1 and waits for it. The database listens only on a socket in the folder.
configure_accounting() {
    dbd_port=$(free_port)
    printf 'AccountingStorageHost=%s\nAccountingStoragePort=%s\nAccountingStoragePass=/s/munge.sock\n' "$1" "$dbd_port" \
        >>"$folder/slurm.conf"
    # slurmdbd could create its database, but MariaDB's client library is unusable after the first connection has failed.
    mkdir -p "$folder/database/slurm_acct_db"
    (umask 77 && cat >"$folder/slurmdbd.conf") <<END
DbdHost=control
DbdAddr=$1
DbdPort=$dbd_port
SlurmUser=root
AuthInfo=socket=/s/munge.sock
AuthAltTypes=auth/jwt
AuthAltParameters=jwt_key=/s/jwt.key
StorageType=accounting_storage/mysql
StorageHost=localhost
StorageUser=root
PidFile=/s/slurmdbd.pid
LogFile=/s/slurmdbd.log
END
    cat >"$folder/accounting.sh" <<END
export MYSQL_UNIX_PORT=/s/database.sock
database() {
    mariadbd --no-defaults --user=root --datadir=/s/database --innodb-flush-log-at-trx-commit=0 "\$@" >>/s/database.log 2>&1
}
{ printf 'CREATE DATABASE mysql;\nUSE mysql;\n' && cat /usr/share/mariadb/mariadb_system_tables.sql; } | database --bootstrap
database --socket=/s/database.sock --skip-networking --skip-grant-tables &
until [ -e /s/database.sock ]; do sleep 0.2; done
slurmdbd
until sacctmgr show cluster >/dev/null 2>&1; do sleep 0.2; done
END
}

case $verb in
missing)
    if [ "$(id -u)" != 0 ]; then
        echo "SKIPPED: Slurm for tests requires root"
    elif [ ! -x "$root/usr/sbin/slurmctld" ]; then
        echo "SKIPPED: no $root; tests/peers/install.sh unpacks it"
    elif ! unshare --mount --uts --pid --fork true 2>/dev/null; then
        echo "SKIPPED: this machine allows no namespaces (unshare)"
    fi
    ;;
start)
    configure "${3:?no address}"
    accounting=true plugins=slurmctld
    if grep -q ^AccountingStorageType= "$folder/slurm.conf"; then
        configure_accounting "$3"
        accounting='sh /s/accounting.sh' plugins=slurmctld,slurmdbd
    fi
    port=$(free_port)
    listen=127.0.0.1:$port
    [ "$3" = 127.0.0.1 ] || listen="$listen $3:$port"
    (isolated control "$3" sh -c "munged --force --key-file=/s/munge.key --socket=/s/munge.sock \
        --pid-file=/s/munged.pid --log-file=/s/munged.log --seed-file=/s/munged.seed && $accounting && slurmctld &&
        SLURM_JWT=daemon SLURMRESTD_SECURITY=disable_user_check exec slurmrestd -a rest_auth/jwt -s $plugins $listen") \
        </dev/null >"$folder/slurmrestd.log" 2>&1 &
    echo $! >"$folder/cluster.pid"
    tries=0
    until listens "$port" && "$0" run "$folder" scontrol ping 2>/dev/null | grep -q UP; do
        tries=$((tries + 1))
        if [ "$tries" = 300 ] || ! kill -0 "$(cat "$folder/cluster.pid")" 2>/dev/null; then
            "$0" stop "$folder"
            tail -n 3 "$folder"/*.log >&2
            exit 1
        fi
        sleep 0.2
    done
    echo "http://$3:$port" >"$folder/url"
    ;;
machine)
    : "${4:?no id}"
    echo $$ >"$folder/machines/$3.pid"
    if [ -n "${5-}" ] && [ -z "${SLURM_SH_ENTERED-}" ]; then
        SLURM_SH_ENTERED=1 exec nsenter --net="/run/netns/$5" sh "$0" "$@"
    fi
    # slurmctld connects back to the source address of the node's first request.
    control=$(sed -n 's/^SlurmctldHost=control(\(.*\))/\1/p' "$folder/slurm.conf")
    address=$(ip -4 route get "$control" | sed -n 's/.* src \([0-9.]*\).*/\1/p')
    # A node that has its own line in slurm.conf is not dynamic. SLURM_SH_OPTIONS is one more option for its slurmd.
    if grep -qF "NodeName=$3 " "$folder/slurm.conf"; then isolated "$3" "$address" slurmd -D -N "$3" --instance-id="$4" ${SLURM_SH_OPTIONS:+"$SLURM_SH_OPTIONS"}; fi
    isolated "$3" "$address" slurmd -D -Z -N "$3" --instance-id="$4" \
        --conf "CPUs=8 RealMemory=1000 Gres=gpu:h100:8 Feature=training${SLURM_SH_NODE:+ $SLURM_SH_NODE}"
    ;;
inside)
    name=$3 address=$4
    shift 4
    # With NoInAddrAny, both daemons listen only on the address that the host name resolves to.
    hostname "$name"
    printf '127.0.0.1 localhost\n%s %s\n' "$address" "$name" >"$folder/machines/$name.hosts"
    mount --bind "$root" "$root"
    mount -o remount,bind,ro "$root"
    mount --bind "$folder/machines/$name.hosts" "$root/etc/hosts"
    mount --bind "$folder" "$root/s"
    mount --rbind /dev "$root/dev"
    mount -t proc proc "$root/proc"
    mount -t tmpfs tmpfs "$root/tmp"
    exec chroot "$root" env -i PATH=/usr/sbin:/usr/bin SLURM_CONF=/s/slurm.conf "$@"
    ;;
run)
    shift 2
    pid=$(cat "$folder/cluster.pid")
    exec nsenter --mount="/proc/$pid/ns/mnt" --uts="/proc/$pid/ns/uts" --pid="/proc/$pid/ns/pid_for_children" \
        chroot "$root" env -i -C /s PATH=/usr/sbin:/usr/bin SLURM_CONF=/s/slurm.conf "$@"
    ;;
stop)
    for file in "$folder"/machines/*.pid "$folder/cluster.pid"; do
        pid=$(cat "$file" 2>/dev/null) || continue
        # The PID may have been reused by another process.
        if grep -qsF "$folder" "/proc/$pid/cmdline"; then
            # After `scontrol reconfigure`, slurmd no longer dies with its parent, so it is killed explicitly.
            # shellcheck disable=SC2046 # The list of PIDs must be split into arguments.
            kill -KILL "$pid" $(cat "/proc/$pid/task/$pid/children" 2>/dev/null) 2>/dev/null || true
        fi
        rm "$file"
    done
    ;;
*)
    sed -n '2,18s/^# *//p' "$0" >&2
    exit 2
    ;;
esac
