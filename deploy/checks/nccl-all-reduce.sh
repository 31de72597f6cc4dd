#!/usr/bin/env bash
# An active check that runs all_reduce_perf of NVIDIA/nccl-tests on all GPUs of one or two nodes.
#
#   nccl-all-reduce.sh /PATH/TO/all_reduce_perf [ARGUMENT...]
#
# The arguments are passed on, and override the defaults below. Two nodes need a build with MPI=1 at the same path on both,
# Open MPI, and SSH access between the nodes for the agent's user.
set -u
failed=1 try_later=75 misconfigured=78

end() {
    echo "$2" >&2
    exit "$1"
}

program=${1:-}
[ -f "$program" ] && [ -x "$program" ] || end $misconfigured "'$program' is not a program; pass the path of all_reduce_perf"
shift
[ -n "${NAVARCH_RANK:-}" ] && [ -n "${NAVARCH_PEERS:-}" ] ||
    end $misconfigured "NAVARCH_RANK or NAVARCH_PEERS is missing; start this with \`navarch check run\`"
IFS=, read -ra peers <<<"$NAVARCH_PEERS"

# mpirun on the first node starts the processes of both. Navarch holds both nodes until the run has ended.
[ "$NAVARCH_RANK" = 0 ] || exit 0

gpus=$(nvidia-smi --list-gpus | grep -c '^GPU ')
[ "$gpus" -gt 0 ] || end $try_later "nvidia-smi lists no GPUs"

launcher=() per_process=$gpus
if [ ${#peers[@]} -gt 1 ]; then
    command -v mpirun >/dev/null || end $misconfigured "mpirun is not in $PATH; install Open MPI, or use torch-all-reduce.py"
    per_process=1
    launcher=(mpirun -np $((2 * gpus)) -H "${peers[0]}:$gpus,${peers[1]}:$gpus" --bind-to none)
    [ "$(id -u)" != 0 ] || launcher+=(--allow-run-as-root)
    for name in $(compgen -e); do
        case $name in NCCL_* | UCX_* | FI_* | LD_LIBRARY_PATH) launcher+=(-x "$name") ;; esac
    done
fi

# Printing the usage needs SSH, the program and its libraries on every node, but neither the GPUs nor the fabric.
problem=$(timeout 60 "${launcher[@]}" "$program" --help 2>&1) ||
    end $try_later "cannot start $program on $NAVARCH_PEERS: ${problem:-no response within 60 s}"

"${launcher[@]}" "$program" --minbytes 1G --maxbytes 8G --stepfactor 2 --ngpus "$per_process" --check 1 "$@" || exit $failed
