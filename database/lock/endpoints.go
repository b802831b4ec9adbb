package lock

import (
	"encoding/pem"
	"slices"

	"waypoint/api/commandpb"
	"waypoint/fsm/state"
)

// Endpoints returns what the members of a database need to reach the lock: the sorted IP:port of each
// server that offers it, and the certificate authorities, in PEM, that verify these servers. Members
// learn of later servers from these servers. The authorities stay good while the cluster's authority is replaced, up to
// three times.
func Endpoints(tx *state.Tx) (hosts []string, caPEM []byte) {
	authority := tx.Authority()
	cas := []*commandpb.CA{authority.GetCurrent()}
	if pinned := state.Pinned(authority); pinned != authority.GetCurrent() { // some nodes may still use the previous authority
		cas = append(cas, pinned)
	}
	for _, ca := range cas {
		caPEM = append(caPEM, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.GetCertificate()})...)
	}
	return addresses(tx), caPEM
}

func addresses(tx *state.Tx) (hosts []string) {
	for _, node := range tx.Nodes() {
		if node.GetLockAddr() != "" {
			hosts = append(hosts, node.GetLockAddr())
		}
	}
	slices.Sort(hosts)
	return hosts
}
