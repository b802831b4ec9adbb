# Runs the commands with -json that need machines or a bucket, and looks for the outer fields of what they print. It runs
# in a project with the database "db", in a cluster with a bucket. The project "notes" is in ~/notes, and has the volume
# "data" with copies.
set -o pipefail

# has FIELD... checks its input.
has() {
	text=$(cat)
	for field; do
		grep -qE "^(  |\{|\{.*,)\"$field\":" <<<"$text" || { echo "$text"; return 1; }
	done
}

cd ~/notes
waypoint backup setup -json -recovery-file="$HOME/scripted.recovery" | has location recoveryFile
waypoint backup now -json | has location manifestAt problem workspaces
waypoint backup restore -json -as=scripted | has job output outputOffset attempt heartbeat
waypoint workspace destroy -confirm=scripted scripted
waypoint backup test -json | has job output outputOffset attempt heartbeat
oldest=$(waypoint backup list -json | jq -r '.checkpoints[0].id')
waypoint backup forget -json -auto-approve "$oldest" | has unused

waypoint volume create -json data | has job output outputOffset attempt heartbeat
waypoint volume cp -json waypoint.hcl data:/ | has files bytes unchanged special
waypoint volume ls -json data | has files
snapshot=$(waypoint volume snapshots data | grep -oE '\b\w{26}\b' | tail -n 1)
waypoint volume delete-snapshot -json -auto-approve data "$snapshot" | has volume
waypoint machine patch -json | has # There is no round to show.

# These are refused, because they need an old host and a newer PostgreSQL. api.txt and json.txt have the fields of their
# results.
(! waypoint import -json ssh://root@a/none) 2>&1 | has error
(! waypoint database upgrade -json -version=18 none) 2>&1 | has error
