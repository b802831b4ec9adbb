# A job that forks a workspace pipes the action "export" of a running database into the action "receive" of a new one. The
# engine's script has the function unpack, which puts its input into a directory.

received=/waypoint/data/received

# receive ready|data|end: only the job knows whether the export has succeeded, so the data counts after "end".
receive() {
	case $1 in
	ready) ;;
	data)
		rm -rf $received.part
		mkdir --mode=700 $received.part
		gzip --decompress | unpack $received.part
		;;
	end)
		sync --file-system $received.part
		mv --no-target-directory $received.part $received
		;;
	esac
}

await_received() {
	until [[ -e $received ]]; do sleep 0.1; done
}

# await_store [PATH] waits until this member has the files for a repository in the cluster's bucket. The order for the
# first backup there can overtake them.
await_store() {
	local deadline=$((SECONDS + 30))
	until [[ -z ${1:-} ]] || grep -qsxF -- "$1" $config/store-path; do
		((SECONDS < deadline)) || fail "$MEMBER has not learned of its new store yet"
		sleep 0.2
	done
}
