# Runs every command that has -json, and looks for the outer fields of what it prints. Their
# types and the fields within are in api.txt and json.txt.
set -o pipefail

# has FIELD... checks its input, and leaves it in the file "out".
has() {
	text=$(cat) # only now has the command read "out"
	echo "$text" >out
	for field; do
		grep -qE "^(  |\{|\{.*,)\"$field\":" out || { cat out; return 1; }
	done
}

# first FIELD prints the first string of that name in "out".
first() { grep -m1 "\"$1\":" out | cut -d'"' -f4; }

cat >waypoint.hcl <<'END'
project = "shop"
app "web" {
  health {
    command = ["true"]
  }
  build {
    use "noop" {}
  }
  deploy {
    use "local" {
      command = ["sh", "-c", "echo hello; exec sleep 180"]
    }
  }
}
END

waypoint version -json | has commit previous ranges release server
waypoint context list -json | has contexts
waypoint context inspect -json | has context
waypoint project apply -json shop | has project
waypoint project inspect -json shop | has project
waypoint project list -json | has projects nextPageToken
(! waypoint project inspect -json none) 2>&1 | has error
waypoint config set -json -global A=1 | has variables
waypoint config get -json | has variables nextPageToken
waypoint config delete -json -global A | has variables

trap 'waypoint destroy -auto-approve >destroy.log 2>&1' EXIT
waypoint up -json | has job output outputOffset attempt heartbeat
until waypoint logs | grep hello; do sleep 0.1; done
waypoint logs -json | has instanceId app seq time source partial text
waypoint build -json | has job output outputOffset attempt heartbeat
waypoint deploy -json | has job output outputOffset attempt heartbeat
waypoint release -json | has job output outputOffset attempt heartbeat
waypoint deployment diff -json v1 v2 | has from to properties variables
waypoint rollback -json | has job output outputOffset attempt heartbeat
waypoint scale -json web=1 | has job output outputOffset attempt heartbeat
waypoint restart -json -detach | has deployments serving nextPageToken
waypoint config policy -json -app=web | has policy set
waypoint status -json | has apps nextPageToken
waypoint open -json | has url
waypoint build list -json | has builds nextPageToken
waypoint deployment list -json | has deployments serving nextPageToken
waypoint release list -json | has releases nextPageToken
waypoint instance list -json | has instances nextPageToken
waypoint workspace list -json | has workspaces nextPageToken
waypoint exec list -json | has sessions nextPageToken
waypoint runner list -json | has runners nextPageToken
waypoint hostname add -json shop.test | has hostname
waypoint hostname list -json | has hostnames nextPageToken
waypoint hostname delete -json shop.test | has
waypoint job list -json | has jobs nextPageToken
job=$(first id)
waypoint job inspect -json "$job" | has job
waypoint job watch -json "$job" | has output outputOffset attempt heartbeat job
waypoint build -json -remote -detach | has job
waypoint job cancel -json "$(first id)" | has job
waypoint destroy -json -auto-approve | has job output outputOffset attempt heartbeat
waypoint project destroy -json -auto-approve shop | has

waypoint token create -json -subject=vera -role=viewer | has token text
waypoint token revoke -json "$(first id)" | has token
waypoint token list -json | has tokens nextPageToken
waypoint server join-token -json | has text tokenId expiresAt
echo 'name = "n"' >agent.hcl
waypoint server validate-config -json agent.hcl | has valid mistakes
waypoint runner validate-config -json agent.hcl | has valid mistakes

waypoint operator members -json | has members activeNodeVersion
waypoint operator url -json | has domain
waypoint operator clock accept -json -check | has clusterTime clocks held
waypoint operator token recover -json -data-dir=n1 | has token text
waypoint operator certificate add -json -cert=n1/node.crt -key=n1/node.key | has certificate
waypoint operator certificate delete -json "$(first name)" | has
waypoint operator certificate list -json | has certificates nextPageToken
waypoint operator keyring list -json -data-dir=n1 | has nodes replacing
waypoint operator keyring rotate -json -data-dir=n1 | has nodes replacing
waypoint operator keyring export -data-dir=n1 keyring
waypoint operator keyring import -json -data-dir=n1 keyring | has nodes replacing
waypoint operator snapshot save -json snapshot | has clusterId epoch index term time build nodeVersion members
waypoint operator snapshot inspect -json snapshot | has clusterId epoch index term time build nodeVersion members
waypoint operator snapshot verify -json snapshot | has clusterId projects tokens keyring
waypoint operator snapshot restore -json -yes snapshot | has archive index time changes
waypoint operator upgrade check -json -target="$(command -v waypoint)" | has result answer release rule missing components
waypoint operator upgrade plan -json -target="$(command -v waypoint)" | has release steps interrupts afterwards
waypoint operator upgrade drain -json -cancel n3 | has node
waypoint operator raft list-peers -json | has peers term commitIndex appliedIndex
waypoint operator raft transfer-leader -json n2 | has leader former
waypoint operator raft remove-peer -json -yes n3 | has node
waypoint operator ca list -json | has authorities replacing nodes callRecords
waypoint operator ca rotate -json -yes | has

# The release's own data directory and snapshot archive.
mkdir stored
cd stored
tar -xzf "$1/data-bolt.tar.gz"
waypoint server migrate-log -json -data-dir=n1 -to=wal | has dataDir from to entries moved
waypoint server recover -json -data-dir=n1 -yes | has dataDir node clusterId entry term time removed unconfirmed
mkfifo ready
waypoint server run -json -restore=waypoint.snapshot -keyring=root.keyring -data-dir=restored \
	-addr=127.0.0.1:0 -gossip-addr=127.0.0.1:0 -http-addr=off -url-addr=off >ready &
trap 'kill $!; wait' EXIT
sed '/^}/q' ready | has nodeId name addr clusterId caFingerprint
waypoint project list -addr="$(first addr)" -ca="$(first caFingerprint)" -token=@admin.token | grep hello
