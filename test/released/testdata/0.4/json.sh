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

mkdir shop
cd shop
cat >waypoint.hcl <<'END'
project = "shop"
app "web" {
  build {
    use "noop" {}
  }
  deploy {
    use "local" {
      command = ["sh", "-c", "exec busybox httpd -f -p 127.0.0.1:$PORT"]
    }
  }
}
END
trap 'waypoint destroy -auto-approve >../destroy.log 2>&1' EXIT
waypoint up

waypoint outdated -json | has workspaces
waypoint update -json | has job output outputOffset attempt heartbeat
waypoint backup list -json | has checkpoints nextPageToken
(waypoint backup status -json || true) | has location problem workspaces
