# Runs the commands with -json that this release added, and looks for the outer fields of what they print.
# Those that need machines or a bucket are in hosts/json.sh.
set -o pipefail

# has FIELD... checks its input.
has() {
	text=$(cat)
	for field; do
		grep -qE "^(  |\{|\{.*,)\"$field\":" <<<"$text" || { echo "$text"; return 1; }
	done
}

waypoint config set -global COLOR=amber
sleep 1
before=$(date -u +%Y-%m-%dT%H:%M:%SZ)
sleep 1
waypoint config set -global COLOR=blue
waypoint config history -json -global | has values nextPageToken
waypoint config revert -json -global -auto-approve -at="$before" COLOR | has values skipped more
waypoint config get -global -show | grep amber
waypoint config erase -json -global -auto-approve COLOR | has

# This is refused, because it needs a domain with HTTPS. api.txt has the fields of its result.
(! waypoint token invite -json -role=viewer -subject=ines) 2>&1 | has error
