# Runs the commands with -json that this release added, and looks for the outer fields of what they print.
# Those that need machines are in hosts/json.sh.
set -o pipefail

# has FIELD... checks its input.
has() {
	text=$(cat)
	for field; do
		grep -qE "^(  |\{|\{.*,)\"$field\":" <<<"$text" || { echo "$text"; return 1; }
	done
}

waypoint runner agent >runner.log 2>&1 &
runner=$!
mkdir shop
cd shop
cat >waypoint.hcl <<'END'
project = "shop"
variable "key" {
  generate = "hex"
}
preview {
  from = "default"
}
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
trap 'waypoint destroy -auto-approve >../destroy.log 2>&1; kill $runner; wait' EXIT
waypoint init -json | has path project apps translated_from registered reach survives no_backup refused next
waypoint up

waypoint workspace fork -json default trial | has job output outputOffset attempt heartbeat
waypoint workspace destroy -json -confirm=trial trial | has job output outputOffset attempt heartbeat
waypoint preview up -json 7 | has project workspace number title branch author pullRequestUrl commit state problem jobId settings prepared urls createdAt updatedAt repository manual copied working failures
waypoint exec -workspace=pr-7 -- sh -c 'echo $WAYPOINT_PREVIEW $WAYPOINT_PREVIEW_URL' | grep '^7 http'
waypoint preview list -json | has previews settings skipped problem
waypoint preview destroy -json -auto-approve 7 | has job output outputOffset attempt heartbeat

waypoint secret list -json | has secrets left hasData
waypoint secret get -json key | has number recipe sealed text createdAt
waypoint secret renew -json -auto-approve key | has
waypoint secret rename -json key old_key | has
waypoint secret delete -json -auto-approve old_key | has

waypoint port open -json 2222 | has ranges
waypoint port list -json | has ports ranges
waypoint port close -json 2222 | has ranges

waypoint project allow -json devices | has project exceeding
waypoint project deny -json devices | has project exceeding
waypoint project apply -file=waypoint.hcl shop
waypoint project file -json shop | has files project
waypoint project check -json shop | has job output outputOffset attempt heartbeat

waypoint machine settings -json | has settings
waypoint machine list -json | has machines settings causes
