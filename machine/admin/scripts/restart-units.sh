# Restarts the units from $2 on, which must run the program $1. It goes on if the connection breaks.
# It starts the guard first, if that is armed.
trap '' HUP PIPE
program=$1
shift
for unit; do
	case $(systemctl show -p ExecStart "$unit") in *"path=$program "*) continue ;; esac
	echo "$unit does not run $program: see \"systemctl cat $unit\", and remove the file that overrides it" >&2
	exit 1
done
if systemctl is-enabled --quiet waypoint-upgrade.service 2>/dev/null; then systemctl restart waypoint-upgrade.service; fi
for unit; do
	timeout 150 systemctl restart "$unit" 2>/dev/null && continue
	echo "$unit has not started; the end of \"journalctl -u $unit\" is:" >&2
	journalctl --quiet --no-pager -o cat -n 8 -u "$unit" >&2
	exit 1
done
