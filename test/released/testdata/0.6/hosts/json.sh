# Runs the commands with -json that need machines or a bucket, and looks for the outer fields of what they print. It runs
# in a cluster with a bucket. The project "notes" is in ~/notes, and has the volume "data" with copies.
set -o pipefail

# has FIELD... checks its input.
has() {
	text=$(cat)
	for field; do
		grep -qE "^(  |\{|\{.*,)\"$field\":" <<<"$text" || { echo "$text"; return 1; }
	done
}

cd ~/notes
waypoint backup trash -json | has changes omitted

# These are refused, because the trash does not reach back so far, and the machine is still in the cluster. api.txt and json.txt have the
# fields of their results.
(! waypoint backup undelete -json -auto-approve -at=720h) 2>&1 | has error
(! waypoint machine uninstall -json root@a) 2>&1 | has error
