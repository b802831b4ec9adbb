# The part of the script "lab" that caps the memory and the processes of machines, and gives them equal shares of the
# CPUs. A capped machine gets the controllers for that, so the limits of its own systemd and Docker work too. If the
# real machine has the controllers in cgroup 1, the capped one boots with systemd's hybrid layout.
# shellcheck disable=SC2154 # the script "lab" sets the variables

hierarchies=(memory pids cpu cpuacct devices freezer blkio systemd)

is_capped() { [[ -d $LAB/caps ]]; }
is_hybrid() { [[ -L $LAB/caps/groups/memory ]]; }

cap() {
	local own
	[[ ! -e $LAB/a.disk ]] || fail 'cap the machines before they get their disks'
	mkdir -p "$LAB/caps/groups"
	numfmt --from=iec "$1" >"$LAB/caps/memory"
	echo "$2" >"$LAB/caps/tasks"
	echo "$3" >"$LAB/caps/disk"
	if grep --quiet --word-regexp memory "$cgroups/cgroup.controllers"; then
		echo '+memory +pids +cpu' >"$cgroup/cgroup.subtree_control"
		return
	fi
	# The groups are below those of the caller, whose limits so hold for the lab too.
	for hierarchy in "${hierarchies[@]}"; do
		own=$(awk -F: "\$2 ~ /(^|[,=])$hierarchy(,|\$)/ { print \$3 }" /proc/self/cgroup)
		[[ -n $own ]] || fail "caps need the hierarchy $hierarchy of cgroup 1, or the memory controller in cgroup 2"
		ln -s "/sys/fs/cgroup/$hierarchy$own/${cgroup##*/}" "$LAB/caps/groups/$hierarchy"
		mkdir -p "$(readlink "$LAB/caps/groups/$hierarchy")"
	done
}

# enter_caps NAME puts this process under the caps of a machine. They are one level above what the machine can change.
enter_caps() {
	local groups=$LAB/caps/groups
	if ! is_hybrid; then
		echo '+memory +pids +cpu' >"$cgroup/$1/cgroup.subtree_control"
		cat "$LAB/caps/memory" >"$cgroup/$1/memory.max"
		cat "$LAB/caps/tasks" >"$cgroup/$1/pids.max"
		[[ ! -e $cgroup/$1/memory.swap.max ]] || echo 0 >"$cgroup/$1/memory.swap.max"
		return
	fi
	for hierarchy in "${hierarchies[@]}"; do
		mkdir -p "$groups/$hierarchy/$1/os"
		echo 0 >"$groups/$hierarchy/$1/os/cgroup.procs"
	done
	cat "$LAB/caps/memory" >"$groups/memory/$1/memory.limit_in_bytes"
	cat "$LAB/caps/tasks" >"$groups/pids/$1/pids.max"
}

# show_caps NAME lets proc and sys in the current directory describe the capped machine instead of the real one.
show_caps() {
	mount --bind -o ro "$LAB/caps/$1.meminfo" proc/meminfo
	mount --bind -o ro "$LAB/caps/tasks" proc/sys/kernel/threads-max
	for resource in cpu io memory; do
		[[ ! -d proc/pressure ]] || mount --bind "$cgroup/$1/os/$resource.pressure" "proc/pressure/$resource"
	done
}

# mount_cgroups mounts the machine's own control groups below the current directory. It needs their namespace.
mount_cgroups() {
	local top=sys/fs/cgroup
	if ! is_hybrid; then
		mount -t cgroup2 cgroup2 $top
		return
	fi
	mount -t tmpfs -o mode=755 tmpfs $top
	mount --mkdir -t cgroup2 cgroup2 $top/unified
	for hierarchy in "${hierarchies[@]}"; do
		mount --mkdir -t cgroup -o "$(findmnt --noheadings --output=FS-OPTIONS "/$top/$hierarchy")" cgroup "$top/$hierarchy"
	done
	mount -o remount,ro $top # or systemd would mount the other hierarchies of the real machine
}

# write_meminfo NAME updates a machine's /proc/meminfo. The text has a fixed length, so no reader finds it empty.
write_meminfo() {
	local group=$cgroup/$1 usage=memory.current prefix='' total used=0 cached=0 key bytes text
	if is_hybrid; then
		group=$LAB/caps/groups/memory/$1 usage=memory.usage_in_bytes prefix=total_
	fi
	read -r total <"$LAB/caps/memory"
	if [[ -e $group/$usage ]]; then
		read -r used <"$group/$usage"
		while read -r key bytes; do
			[[ $key != "$prefix"?(in)active_file ]] || cached=$((cached + bytes))
		done <<<"$(<"$group/memory.stat")"
	fi
	printf -v text '%s: %12d kB\n' MemTotal $((total / 1024)) MemFree $(((total - used) / 1024)) \
		MemAvailable $(((total - used + cached) / 1024)) SwapTotal 0 SwapFree 0
	echo -n "$text" 1<>"$LAB/caps/$1.meminfo"
}

# keep_meminfo NAME does that for as long as this script runs.
keep_meminfo() {
	write_meminfo "$1"
	while sleep 0.25 && [[ -d /proc/$$ ]]; do write_meminfo "$1"; done &
}

# remove_caps removes the lab's groups of cgroup 1, whose processes must have ended.
remove_caps() {
	for link in "$LAB"/caps/groups/*; do
		[[ ! -d $link ]] || await 60 find "$(readlink "$link")" -depth -type d -delete
	done
}
