# Boots a machine with the name $1, the address $2 and the files of its Docker engine in $3. It runs in new
# namespaces for network, mounts and host name, whose parent has the bridge "machines". The script $4 starts the
# engine. Prints "ready" when that runs, and ends with everything in the machine when its input does.
set -euo pipefail

nsenter --net="/proc/$PPID/ns/net" ip link add "$1" up master machines type veth peer name eth0 netns $$
ip link set lo up
ip address add "$2/24" dev eth0
ip link set eth0 up
ip route add default via "${2%.*}.254"
echo "$1" >/proc/sys/kernel/hostname
mount -t tmpfs tmpfs /run
mkdir -p "$3"
rm -rf "$3/pid" "$3/run" # of the previous boot
# The shell collects the processes whose parents have ended.
# shellcheck disable=SC2016 # the inner shell expands them
exec unshare --pid --fork --kill-child --mount-proc bash -c 'bash -c "$2" bash "$1" && echo ready && read -r' bash "$3" "$4"
