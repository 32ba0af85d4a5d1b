# shellcheck shell=bash
# The code that ssh.sh and kubernetes.sh share. Their first lines explain how to use a lab.
#
# A lab is a set of namespaces. The outermost ones are called the hub: the user's command runs
# there. All processes of a lab are in the hub's PID namespace, and all its files are on a tmpfs in
# the hub's mount namespace. The kernel therefore removes the lab when the hub's first process ends.
# Only cgroups remain, and a separate process removes them.
#
# A script sets KIND, defines three functions, and then calls `main "$@"`:
#   download        fills $CACHE. Runs on the host.
#   build           starts the machines, and waits until they work. Runs in the hub.
#   first_process   replaces itself with a machine's first process. Runs in the machine.

set -euo pipefail

SCRIPT=$(realpath "$0")
CACHE=${XDG_CACHE_HOME:-$HOME/.cache}/quorum-harness/labs
# Each lab mounts its own tmpfs here. On the host, the folder stays empty.
LAB=$CACHE/mounted
SYSTEM_PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
PATH=$PATH:/usr/sbin:/sbin

fail() {
    echo "$KIND lab: $*" >&2
    exit 1
}

# wait_for WHAT COMMAND...: repeats the command until it succeeds. Shows the logs if it never does.
wait_for() {
    local what=$1 deadline=$((SECONDS + 180))
    shift
    until "$@" >"$LAB/logs/waiting" 2>&1 </dev/null; do
        if ((SECONDS > deadline)); then
            tail --lines 15 "$LAB"/logs/* >&2
            fail "$what did not start. The ends of the logs are above."
        fi
        sleep 0.2
    done
}

# --- Downloads

# cached NAME COMMAND...: runs `COMMAND... FOLDER` to fill $CACHE/NAME, unless that is done already.
cached() {
    local folder=$CACHE/$1
    shift
    [[ -e $folder.done ]] && return
    (
        flock 8
        [[ -e $folder.done ]] && exit
        echo "$KIND lab: preparing $folder" >&2
        rm -rf "$folder"
        "$@" "$folder" >&2 </dev/null
        touch "$folder.done"
    ) 8>"$folder.lock"
}

# Runs `apt-get install`. The lock is that of tests/support/packages.py, as `apt-get update` does not wait.
apt_install() {
    local apt=(flock "${TMPDIR:-/tmp}/quorum-harness-apt.lock" apt-get -qq -o Acquire::Retries=3)
    "${apt[@]}" update
    DEBIAN_FRONTEND=noninteractive "${apt[@]}" -o DPkg::Lock::Timeout=120 \
        install --yes --no-install-recommends "$@"
}

# need PROGRAM PACKAGE: installs a tool for the hub. Only for packages that start no service.
need() {
    command -v "$1" >/dev/null || apt_install "$2" >&2 </dev/null
}

# unpack_debian PACKAGE... FOLDER: unpacks those packages and dependencies that the host lacks.
# They are not installed, because they would start services on the host.
unpack_debian() {
    local folder=${*: -1} name package
    mkdir -p "$folder"/archives/partial "$folder"/usr/{bin,sbin,lib}
    for name in bin sbin lib; do ln -s "usr/$name" "$folder/$name"; done
    apt_install --download-only -o "Dir::Cache::archives=$folder/archives" \
        -o APT::Sandbox::User=root "${@:1:$#-1}"
    while read -r package; do
        dpkg-deb --fsys-tarfile "$package" | tar -x --keep-directory-symlink -C "$folder"
    done < <(find "$folder/archives" -name '*.deb')
    rm -r "$folder/archives"
}

# install_conda PACKAGE... FOLDER
install_conda() {
    local output
    command -v micromamba >/dev/null ||
        fail "micromamba is missing. Install it from https://conda-forge.org/download."
    # With --quiet, micromamba would not print its errors either.
    output=$(micromamba create --yes --override-channels --channel conda-forge \
        --prefix "${*: -1}" "${@:1:$#-1}" 2>&1) || fail "micromamba has failed:"$'\n'"$output"
}

# --- Network: each member has a network namespace, and a cable from its eth0 to one switch.

in_network() {
    nsenter --net="$LAB/networks/$1" "${@:2}"
}

new_network() {
    touch "$LAB/networks/$1"
    unshare --net="$LAB/networks/$1" true
}

# connect NAME ADDRESS...: connects a network namespace to the switch.
connect() {
    local name=$1 address
    shift
    [[ -e $LAB/networks/$name ]] || new_network "$name"
    # IPv6 addresses would be unusable for a second while the kernel looks for duplicates.
    in_network "$name" sysctl --quiet --ignore net.ipv6.conf.{all,default}.accept_dad=0
    in_network switch ip link add "to-$name" up master switch type veth \
        peer name eth0 netns "$LAB/networks/$name"
    {
        for address; do echo "address add $address dev eth0"; done
        printf 'link set %s up\n' lo eth0
    } | in_network "$name" ip -batch -
}

# --- Cgroups

# cgroups_of PID: prints the mount point and the process' path for each hierarchy.
cgroups_of() {
    local controllers path mount
    while IFS=: read -r _ controllers path; do
        mount=/sys/fs/cgroup/${controllers#name=}
        [[ -z $controllers && -d /sys/fs/cgroup/unified ]] && mount=/sys/fs/cgroup/unified
        if [[ -e $mount/cgroup.procs ]]; then echo "${mount%/} $path"; fi
    done <"/proc/$1/cgroup"
}

# Prints the mount point and the folder of the lab's cgroup for each hierarchy.
lab_cgroups() {
    local mount path
    cgroups_of $$ | while read -r mount path; do
        # With cgroup v2, a group that has processes cannot pass controllers to its children.
        [[ $mount == /sys/fs/cgroup ]] && path=/
        echo "$mount $mount${path%/}/lab-$KIND-$$-$RANDOM"
    done
}

new_cgroup() {
    local parent=${1%/*} file controller
    mkdir "$1"
    if [[ -e $parent/cgroup.controllers ]]; then
        for controller in $(<"$parent/cgroup.controllers"); do
            # The parent of the lab's group belongs to the host.
            [[ $parent == */lab-* ]] && echo "+$controller" >"$parent/cgroup.subtree_control"
        done
    elif [[ -e $1/cpuset.cpus ]]; then
        for file in cpuset.cpus cpuset.mems; do cat "$parent/$file" >"$1/$file"; done
    fi
    return 0
}

# Waits for the end of its input, which comes however the script ends. Then removes the cgroups.
remove_cgroups() {
    local folders attempt
    cat
    mapfile -t folders < <(cut --delimiter ' ' --fields 2 <<<"$QUORUM_LAB_CGROUPS")
    for ((attempt = 0; attempt < 300; attempt++)); do
        # A frozen process does not die.
        find "${folders[@]}" -name freezer.state -exec sh -c 'echo THAWED >"$1"' sh {} \; || true
        find "${folders[@]}" -depth -type d -delete || true
        [[ -n $(ls -d "${folders[@]}") ]] || return 0
        sleep 0.1
    done
}

# --- Machines

# new_machine NAME: creates the files of a machine in $LAB/NAME. The caller may add more.
new_machine() {
    local root=$LAB/$1 name
    mkdir -p "$root"/{dev,etc,home,opt,proc,root,run,srv,sys,tmp,usr,var/{lib,log,tmp}}
    chmod 1777 "$root/tmp" "$root/var/tmp"
    for name in bin sbin lib lib64; do ln -s "usr/$name" "$root/$name"; done
    ln -s /run "$root/var/run"
    for name in alternatives group ld.so.cache os-release passwd protocols services; do
        if [[ -e /etc/$name ]]; then cp -a "/etc/$name" "$root/etc/"; fi
    done
    printf '%s: files\n' passwd group shadow >"$root/etc/nsswitch.conf"
    echo "hosts: files dns" >>"$root/etc/nsswitch.conf"
    echo "$1" >"$root/etc/hostname"
    tr -d - </proc/sys/kernel/random/uuid >"$root/etc/machine-id"
    pretend_sysctl "$1" kernel/random/boot_id "$(</proc/sys/kernel/random/uuid)"
}

# pretend_sysctl NAME PATH VALUE: the machine reads this value, and the kernel's stays as it is.
pretend_sysctl() {
    mkdir -p "$(dirname "$LAB/sysctls/$1/$2")"
    echo "$3" >"$LAB/sysctls/$1/$2"
}

# share FOLDER TARGET: shows a folder of the host read-only in the files of a machine.
share() {
    mkdir -p "$2"
    mount --bind -o ro "$1" "$2"
}

# start_machine NAME SECONDS FOLDERS: the monotonic clock is SECONDS ahead of the host's, and the
# machine's /usr shows the FOLDERS, separated by colons, on top of the host's /usr.
start_machine() {
    setsid nsenter --net="$LAB/networks/$1" \
        unshare --mount --pid --uts --ipc --time --monotonic "$2" --boottime "$2" --fork \
        "$SCRIPT" --internal boot "$1" "$3" >"$LAB/logs/$1" 2>&1 </dev/null &
}

mount_kernel_files() {
    local name=$1 file
    mount -t proc proc proc
    # Most sysctls belong to the host, and systemd and the kubelet would change them.
    mount --bind proc/sys/net proc/sys/net
    mount --rbind proc/sys proc/sys
    mount -o remount,bind,ro proc/sys
    while read -r file; do
        mount --bind "$LAB/sysctls/$name/$file" "proc/sys/$file"
    done < <(find "$LAB/sysctls/$name" -type f -printf '%P\n')
    mount -t sysfs -o ro sysfs sys
    mount -t tmpfs -o mode=755 tmpfs run
    mount -t tmpfs -o mode=755 tmpfs dev
    cp -a /dev/{null,zero,full,random,urandom,tty,fd,stdin,stdout,stderr} dev/
    mkdir dev/pts
    mkdir -m 1777 dev/shm
    mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
    ln -s pts/ptmx dev/ptmx
}

# Runs as process 1 of a new machine.
boot() {
    local name=$1 layer=$2 pid mount folder
    # /proc is still the hub's, so this is the number that the process has in the hub.
    read -r pid _ </proc/self/stat
    echo "$pid" >"$LAB/pids/$name"
    cd "$LAB"
    mount --rbind "$name" "$name"
    cd "$name"
    mount -t overlay -o "ro,lowerdir=$layer:/usr" overlay usr
    mount_kernel_files "$name"
    [[ -e /sys/fs/cgroup/cgroup.procs ]] || mount -t tmpfs -o mode=755 tmpfs sys/fs/cgroup
    while read -r mount folder; do
        new_cgroup "$folder/$name"
        echo 0 >"$folder/$name/cgroup.procs"
        mkdir -p ".$mount"
        mount --bind "$folder/$name" ".$mount"
    done <<<"$QUORUM_LAB_CGROUPS"
    echo "$name" >/proc/sys/kernel/hostname
    mkdir host
    pivot_root . host
    export PATH=$SYSTEM_PATH
    hash -r
    umount --lazy /host
    rmdir /host
    mount --make-rshared /
    first_process "$name"
}

# What a machine's commands start with. The kernel's clock, modules and log belong to the host.
CONFINED=(setpriv --bounding-set "-sys_time,-sys_module,-syslog,-audit_control,-audit_read"
    env --ignore-environment --default-signal "PATH=$SYSTEM_PATH" HOME=/root)

# run_on NAME COMMAND...
run_on() {
    local name=$1 pid mount path
    shift
    [[ -e $LAB/networks/$name ]] || fail "There is no machine $name."
    [[ -e $LAB/pids/$name ]] || exec nsenter --net="$LAB/networks/$name" "$@"
    pid=$(<"$LAB/pids/$name")
    while read -r mount path; do
        echo 0 >"$mount$path/cgroup.procs"
    done < <(cgroups_of "$pid")
    exec nsenter --target "$pid" --all --root --wd "${CONFINED[@]}" "$@"
}

# --- The life of a lab

# publish NAME VALUE: sets a variable for the commands that run in the lab.
publish() {
    printf 'export %s=%q\n' "$1" "$2" >>"$LAB/environment"
}

run_command() {
    # shellcheck source=/dev/null
    source "$LAB/environment"
    "$@"
}

# Runs as process 1 of the hub. File 9 is the host's network namespace.
hub() {
    mount -t tmpfs -o mode=755 lab "$LAB"
    mkdir "$LAB"/{logs,networks,pids}
    touch "$LAB"/networks/{hub,host}
    mount --bind /proc/self/ns/net "$LAB/networks/hub"
    nsenter --net=/proc/self/fd/9 mount --bind /proc/self/ns/net "$LAB/networks/host"
    exec 9<&-
    new_network switch
    in_network switch ip link add switch up type bridge mcast_snooping 0
    publish QUORUM_LAB "$KIND"
    publish QUORUM_LAB_SCRIPT "$SCRIPT"
    publish QUORUM_LAB_HOST_NETWORK "$LAB/networks/host"
    local mask
    mask=$(umask)
    umask 022
    build >&2
    umask "$mask"
    run_command "$@"
}

run_in_new_lab() {
    local folder remover status=0
    ((EUID == 0)) || fail "Only root can build a lab. Use sudo."
    [[ -z ${QUORUM_LAB:-} ]] || fail "This command runs in a lab already. Start it on the host."
    mkdir -p "$LAB"
    need ip iproute2
    need pgrep procps
    download
    QUORUM_LAB_CGROUPS=$(lab_cgroups)
    export QUORUM_LAB_CGROUPS
    exec 7> >(exec setsid "$SCRIPT" --internal remove_cgroups >/dev/null 2>&1)
    remover=$!
    while read -r _ folder; do
        new_cgroup "$folder"
        # On a busy host, all machines together would get the processor time of a single process.
        if [[ -e $folder/cpu.shares ]]; then echo 8192 >"$folder/cpu.shares"; fi
    done <<<"$QUORUM_LAB_CGROUPS"
    # If this shell is killed, the kernel kills unshare, and then the hub's first process.
    setpriv --pdeathsig KILL unshare --net --pid --mount-proc --fork --kill-child \
        "$SCRIPT" --internal hub "$@" 7>&- 9</proc/self/ns/net || status=$?
    exec 7>&-
    wait "$remover"
    return "$status"
}

# kept_hub NAME: prints the number of the first process of a lab that --up has started.
kept_hub() {
    local file=$CACHE/kept/$KIND-$1 unshare
    # The lab holds a lock on the file, so the number cannot be that of a later process.
    [[ -e $file ]] && ! flock --nonblock "$file" true || return 1
    unshare=$(pgrep --parent "$(<"$file")" --exact unshare) && pgrep --parent "$unshare"
}

keep_up() {
    local file=$CACHE/kept/$KIND-$1 line
    mkdir -p "$CACHE/kept"
    exec 6>>"$file"
    flock --nonblock 6 || fail "The lab $1 is up already. Use --in $1, or --down $1."
    exec 5< <(exec setsid "$SCRIPT" sh -c 'echo ready; exec sleep infinity' 2>&1 </dev/null)
    echo $! >"$file"
    while read -r -u 5 line; do
        [[ $line == ready ]] && return
        echo "$line" >&2
    done
    return 1
}

main() {
    local pid
    case ${1:---help} in
    --help) sed -n '2,/^$/s/^# \?//p' "$SCRIPT" ;;
    --up) keep_up "${2:?Give the lab a name}" ;;
    --in | --down)
        pid=$(kept_hub "${2:?Name the lab}") || fail "No lab $2 is up. Start it with --up $2."
        if [[ $1 == --in ]]; then
            exec nsenter --target "$pid" --mount --net --pid \
                env --chdir "$PWD" "$SCRIPT" --internal run_command "${@:3}"
        fi
        kill -KILL "$pid"
        flock "$CACHE/kept/$KIND-$2" rm "$CACHE/kept/$KIND-$2"
        ;;
    --on | --pull | --plug)
        [[ -n ${QUORUM_LAB:-} ]] || fail "$1 works only in a lab. See --help."
        # Tests may have changed HOME, on which LAB depends.
        LAB=${QUORUM_LAB_HOST_NETWORK%/networks/host}
        case $1 in
        --on) run_on "${@:2}" ;;
        # The link stays up, so that neither side is notified.
        --pull) in_network switch ip link set "to-${2:-hub}" nomaster ;;
        --plug)
            in_network switch ip link set "to-${2:-hub}" master switch
            in_network "${2:-hub}" ip neighbour flush all
            ;;
        esac
        ;;
    --internal) "${@:2}" ;;
    -*) fail "Unknown option $1. See --help." ;;
    *) run_in_new_lab "$@" ;;
    esac
}
