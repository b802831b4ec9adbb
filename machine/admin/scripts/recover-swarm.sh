# Takes the address of the engine, in case it does not know that. It prints "worker" if the engine cannot save the
# swarm. A manager is told by its copy of the swarm's log, because it does not call itself one after a restart without a
# quorum. The swarm needs the address, because a machine with a private network has several.
info() { timeout 60 docker info --format "{{.$1}}"; }
root=$(info DockerRootDir)
if [ ! -d "$root/swarm/raft/wal-v3-encrypted" ]; then
	echo worker
	exit
fi
if timeout 20 docker node ls >/dev/null 2>&1; then exit; fi
addr=$(info Swarm.NodeAddr)
addr=${addr:-$1}
listen=0.0.0.0
case $addr in *:*) listen='[::]' ;; esac
docker swarm init --force-new-cluster --advertise-addr "$addr" --listen-addr "$listen:2377" >/dev/null
