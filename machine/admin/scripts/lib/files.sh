# These functions replace files atomically, also across a loss of power, and start units.
# write MODE GROUP PATH TEXT
write() {
	mkdir -p "${3%/*}"
	rm -f "$3.new"
	(umask 077 && printf %s "$4" >"$3.new")
	chgrp "$2" "$3.new"
	chmod "$1" "$3.new"
	sync "$3.new"
	mv -f "$3.new" "$3"
}
# rewrite PATH TEXT keeps the file's owner and mode.
rewrite() {
	cp -p "$1" "$1.new"
	printf %s "$2" >"$1.new"
	sync "$1.new"
	mv -f "$1.new" "$1"
}
# launch start|restart UNIT enables a unit, and waits until it is ready.
launch() {
	systemctl enable --quiet "$2"
	systemctl reset-failed "$2" 2>/dev/null || true
	timeout 90 systemctl "$1" "$2" 2>/dev/null && return
	echo "$2 is not ready; the end of \"journalctl -u $2\" is:" >&2
	journalctl --quiet --no-pager -o cat -n 10 -u "$2" >&2
	return 1
}
