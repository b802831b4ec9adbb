package copies

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"maps"
	"slices"
	"sync"

	"waypoint/api/copiespb"
	"waypoint/api/machinepb"
	"waypoint/internal/link"
)

// cluster is what a server has said last, and what the machine does because of that. Its maps are replaced, never
// changed, so a copy of it can be read without a lock.
type cluster struct {
	self    string // the name of this machine; empty until a server has answered
	peers   []*machinepb.Peer
	addrs   []string // the IP addresses of all machines
	servers *authorities

	volumes   map[string]*copiespb.Volume // by ID
	journaled []string                    // the IDs of the volumes that have a journal
	writers   map[string]*writer          // by the ID of the volume
	receivers map[string]*receiver        // likewise
}

// follow takes over what a server has said. It skips the volumes whose IDs could not be the names of files.
func (c *cluster) follow(wish *machinepb.WatchResponse) {
	c.self = wish.GetMachine().GetName()
	c.peers = wish.GetPeers()
	c.addrs = wish.GetMachineAddrs()
	c.journaled = wish.GetJournaledVolumes()
	if c.servers == nil || !slices.EqualFunc(c.servers.certificates, wish.GetAuthorities(), bytes.Equal) {
		c.servers = &authorities{certificates: wish.GetAuthorities()}
	}
	c.volumes = map[string]*copiespb.Volume{}
	for _, v := range wish.GetVolumes() {
		hasBadID := slices.ContainsFunc(v.GetSnapshots(), func(s *copiespb.Snapshot) bool { return !isID(s.GetId()) })
		if isID(v.GetId()) && !hasBadID {
			c.volumes[v.GetId()] = v
		}
	}
}

func isID(text string) bool {
	isOther := func(r rune) bool { return (r < '0' || r > '9') && (r < 'A' || r > 'Z') }
	return text != "" && !slices.ContainsFunc([]rune(text), isOther)
}

func (c cluster) peer(machine string) *machinepb.Peer {
	at := slices.IndexFunc(c.peers, func(p *machinepb.Peer) bool { return p.GetName() == machine })
	if at < 0 {
		return nil
	}
	return c.peers[at]
}

func (c cluster) isDown(machine string) bool { return c.peer(machine).GetDown() }

// machineOf returns the name of the machine that has a certificate's key, or "". A key that two machines have reported
// is nobody's.
func (c cluster) machineOf(certificate *x509.Certificate) string {
	key := link.KeyOf(certificate)
	isOther := func(p *machinepb.Peer) bool { return !bytes.Equal(p.GetStoreKey(), key) }
	owners := slices.DeleteFunc(slices.Clone(c.peers), isOther)
	if len(owners) != 1 {
		return ""
	}
	return owners[0].GetName()
}

func (c cluster) isServer(certificate *x509.Certificate) bool {
	return c.servers != nil && c.servers.haveSigned(certificate)
}

// admit refuses the connections of strangers. Each call checks again what its caller may do.
func (c cluster) admit(certificate *x509.Certificate) error {
	if c.machineOf(certificate) == "" && !c.isServer(certificate) {
		return errors.New("the client is neither a server nor a machine of the cluster")
	}
	return nil
}

// authorities are those that sign the certificates of servers.
type authorities struct {
	certificates [][]byte // in DER
	signed       sync.Map // has the hashes of the certificates that were accepted, since each call is checked
}

// haveSigned reports whether one of the authorities has signed a certificate. Like the servers themselves, it does not
// look at dates, so a wrong clock stops no writes.
func (a *authorities) haveSigned(certificate *x509.Certificate) bool {
	hash := sha256.Sum256(certificate.Raw)
	if _, isKnown := a.signed.Load(hash); isKnown {
		return true
	}
	for _, der := range a.certificates {
		authority, err := x509.ParseCertificate(der)
		if err == nil && certificate.CheckSignatureFrom(authority) == nil {
			a.signed.Store(hash, nil)
			return true
		}
	}
	return false
}

// replaced returns a copy of a map in which a key has another value. A nil value removes the key.
func replaced[V any](m map[string]*V, key string, value *V) map[string]*V {
	next := map[string]*V{}
	maps.Copy(next, m)
	delete(next, key)
	if value != nil {
		next[key] = value
	}
	return next
}
