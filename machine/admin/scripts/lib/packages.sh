# The output of APT and dpkg goes to a file, so that they finish even if the connection breaks.
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
log=/var/log/waypoint-setup.log
# logged COMMAND... waits for up to 10 minutes while another process has the lock, as on a machine's first boot.
logged() {
	tries=0
	until "$@" </dev/null >"$log.$$" 2>&1; do
		tries=$((tries + 1))
		if [ $tries -ge 300 ] || ! grep -Eq 'Could not get lock|locked by another process' "$log.$$"; then
			mv -f "$log.$$" "$log"
			tail -n 8 "$log" >&2
			echo "The whole output is in $log." >&2
			return 1
		fi
		sleep 2
	done
	mv -f "$log.$$" "$log"
}
