# Runs the command with -json that this release added, and looks for the outer fields of what it prints. It runs in a
# cluster with a bucket. The project "notes" is in ~/notes, and has the volume "data" with copies.
set -o pipefail

# has FIELD... checks its input.
has() {
	text=$(cat)
	for field; do
		grep -qE "^(  |\{|\{.*,)\"$field\":" <<<"$text" || { echo "$text"; return 1; }
	done
}

cd ~/notes
waypoint backup now
waypoint backup list -json | has checkpoints backups
waypoint restore -json -as=looked-at | has plan jobIds undo
waypoint workspace destroy -confirm=looked-at looked-at
