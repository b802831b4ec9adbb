# Runs the commands with -json that need machines, and looks for the outer fields of what they print. It runs in a
# project with the database "db", on the machines a, b and c. The project "notes" has the volume "data" on a.
set -o pipefail

# has FIELD... checks its input.
has() {
	text=$(cat)
	for field; do
		grep -qE "^(  |\{|\{.*,)\"$field\":" <<<"$text" || { echo "$text"; return 1; }
	done
}

waypoint machine init -json root@a root@b ubuntu@c | has clusterId machines steps notes addrs reachable dnsRecords
waypoint machine add -json ubuntu@c | has clusterId machines steps notes addrs reachable dnsRecords
waypoint machine upgrade -json | has steps losses notes todo
waypoint machine label -json a disk=ssd | has labels
(waypoint machine check -json || true) | has machines findings safe summary
waypoint machine reboot -json -all -required | has machines
waypoint volume snapshots -json -project=notes data | has volume
waypoint volume move -json -project=notes -to=b -auto-approve data | has volumes
waypoint machine drain -json c | has name ssh addr publicAddrs server meshAddr facts
waypoint machine resume -json c | has name ssh addr publicAddrs server meshAddr facts

# These are refused, which keeps the cluster whole. api.txt and json.txt have the fields of their results.
(! waypoint machine recover -json root@a) 2>&1 | has error
(! waypoint machine remove -json c) 2>&1 | has error
(! waypoint machine replace -json x root@d) 2>&1 | has error
(! waypoint volume remove -json -project=notes -confirm=data data) 2>&1 | has error
(! waypoint database repair -json none) 2>&1 | has error
(! waypoint database replace -json -with=none db) 2>&1 | has error
