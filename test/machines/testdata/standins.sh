# These are all the commands of troubleshooting.md and by-hand.md that the tests do not run as they are typed, because
# the machines have no systemd, no sshd, and no user but root. The tests' shells read this file first.

sudo() { "$@"; }

# For "A | ssh root@MACHINE B", operator.typeIn runs A on the laptop, and then B with that input on the machine.

# systemctl runs the shipped units with the stand-in of package test/install: as their users, and with their paths.
# Unlike systemd, the stand-in applies no sandbox, and does not restart a process that has ended.
systemctl() {
	case "$*" in
	'is-active docker') if docker version >/dev/null 2>&1; then echo active; else echo inactive && return 3; fi ;;
	'start docker') bash -c "$START_ENGINE" bash "$(</run/units/docker.dir)" ;;
	'stop docker')
		local pid
		pid=$(pgrep --exact dockerd)
		dirname "$(docker info --format='{{.DockerRootDir}}')" >/run/units/docker.dir
		kill "$pid"
		tail --pid="$pid" --follow /dev/null
		;;
	restart\ *) /run/units/stand-in stop "$2" && /run/units/stand-in start "$2" ;;
	*) /run/units/stand-in "$@" ;;
	esac
}

# journalctl -u UNIT -n LINES -o cat prints the end of what the unit's last process has written.
journalctl() { [[ "$1 $3 $5 $6" == '-u -n -o cat' ]] && tail -n "$4" "/run/units/$2.log"; }
