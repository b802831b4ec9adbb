# Prints lines of the form KEY=VALUE, and assumes nothing about the machine. It takes the paths of server.hcl,
# runner.hcl, runner.env, machine.env, first-start.env and a move's marker, and the variable for the volumes' directory.
. ./lib/show.sh
. ./lib/builder.sh
set +e
exec 2>/dev/null
unit() { systemctl show -p LoadState -p ActiveState -p UnitFileState "$2" | show "$1"; }
login() { sed -n -e 's/^WAYPOINT_SERVER_CA=/ca /p' -e 's/^WAYPOINT_SERVER_TOKEN=.\{0,1\}wp1_\([^_]*\).*/id \1/p' \
	-e 's/^WAYPOINT_SERVER_TOKEN=.*/token/p' "$2" | show "$1"; }
free() { df -Pk "$2" | { read -r _ && read -r _ _ _ kib _ && echo "$1=$kib"; }; }

# A server that an interrupted run has started may be about to create the cluster.
tries=0
while [ -f "$5" ] && [ "$(systemctl show -p SubState waypoint-server)" = SubState=start ] && [ $tries -lt 30 ]; do
	sleep 1
	tries=$((tries + 1))
done
sed -n -e 's/^WAYPOINT_BOOTSTRAP=.*/firstStart=bootstrap/p' -e 's/^WAYPOINT_RESTORE=.*/firstStart=bootstrap/p' \
	-e 's/^WAYPOINT_JOIN_TOKEN=.*/firstStart=join/p' "$5"

uname -s | show kernel
uname -m | show cpu
uname -n | show name
file id /etc/machine-id
# shellcheck source=/dev/null
(. /etc/os-release && echo "distribution=$PRETTY_NAME")
[ -d /run/systemd/system ] && echo systemd=yes
for command in apt-get btrfs dpkg git gzip nft ps rsync; do
	command -v $command >/dev/null && echo "command=$command"
done
grep -qw btrfs /proc/filesystems || [ -e /dev/btrfs-control ] || echo lacksBtrfs=yes
case $(uname -r) in [2-4].* | 5.[0-9].*) echo lacksBtrfs=yes ;; esac
[ -s /etc/ssl/certs/ca-certificates.crt ] || [ -s /etc/pki/tls/certs/ca-bundle.crt ] || [ -s /etc/ssl/ca-bundle.pem ] &&
	echo certificates=yes
[ -n "$(ls /var/lib/dpkg/updates)" ] || grep -Eq '^Status: .* (half-|unpacked|triggers-)' /var/lib/dpkg/status &&
	echo unfinishedPackages=yes
ufw status | grep -q '^Status: active' && echo firewall=ufw
firewall-cmd --state >/dev/null && echo firewall=firewalld
iptables -w 5 -S INPUT | show inputRules
grep -l '^\*filter' /etc/iptables/rules.v4 /etc/sysconfig/iptables | head -n 1 | show savedRules
free freeForData /var/lib
free freeForPrograms /usr/local

unit docker docker.service
docker --version | grep -qi podman && echo dockerSubstitute=Podman
[ -e /snap/bin/docker ] && echo "dockerSubstitute=a snap"
builder_packages | show dockerLacks
grep -Ezq '"firewall-backend"\s*:\s*"nftables"' /etc/docker/daemon.json && echo dockerNftables=yes
[ -f /var/lib/docker/swarm/docker-state.json ] && echo swarmFiles=yes
systemctl is-active --quiet docker.service && timeout 30 docker info --format '{{json .}}' | show dockerInfo

unit server waypoint-server.service
unit runner waypoint-runner.service
unit service waypoint-machine.service
file serverConfig "$1"
file runnerConfig "$2"
file moveTodo "$6"
login runnerLogin "$3"
login serviceLogin "$4"
volumes=$(sed -n "s/^$7=//p" "$4" | tr -d "\"'" | tail -n 1)
echo "volumeDir=$volumes"
volumes=${volumes:-/var/lib/waypoint-volumes}
[ -n "$(ls -A "$volumes")" ] && echo "store=$volumes"
for program in $(systemctl show -p ExecStart waypoint-server.service waypoint-runner.service |
	sed -n 's|^ExecStart={ path=\([^ ]*/waypoint\) .*|\1|p') /usr/local/bin/waypoint /usr/bin/waypoint; do
	[ -x "$program" ] || continue
	echo "program=$program"
	"$program" version -client -json </dev/null | show build
	grep -qxF "$program" /var/lib/dpkg/info/waypoint.list && echo packaged=yes
	break
done
true
