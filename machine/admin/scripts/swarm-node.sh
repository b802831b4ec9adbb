docker info --format '{{.Swarm.NodeID}} {{.Swarm.NodeAddr}}'
