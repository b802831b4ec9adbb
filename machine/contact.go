package machine

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/copiespb"
	"waypoint/api/machinepb"
	"waypoint/internal/link"
	"waypoint/internal/task"
	"waypoint/machine/deadconn"
	"waypoint/machine/docker"
)

// contactInterval is the time between two calls at the other machines, and how long each may take. No machine reboots
// faster.
const contactInterval = 2 * time.Second

// managerPort is the port of the swarm's managers.
const managerPort = 2377

// newReaper returns a reaper for the containers in the swarm's networks, and for Docker's own connections to managers.
// The swarm's leader would keep its connection to a lost manager, on which Linux repeats packets up to two minutes
// apart. Until the next packet, a manager that has returned would not hear from the leader.
func newReaper(logger hclog.Logger) *deadconn.Reaper {
	overlays := &docker.Overlays{}
	swarm := deadconn.Namespace{Name: "the swarm", Path: "/proc/self/ns/net", Ports: []uint16{managerPort}}
	namespaces := func(ctx context.Context) ([]deadconn.Namespace, error) {
		containers, err := overlays.Namespaces(ctx)
		return append(containers, swarm), err
	}
	return deadconn.New(deadconn.Config{Namespaces: namespaces, Timing: deadconn.DefaultTiming(), Logger: logger})
}

// contact is what the service knows about one address of another machine.
type contact struct {
	addr string
	// accepts and refuses say how the port of the machine's service has answered. A machine that is off does neither.
	accepts, refuses bool
	// isDown and isIsolated are what the cluster says. Two machines are isolated while one of them is deposed.
	isDown, isIsolated bool
}

// watchContacts has the reaper check its connections whenever the contact with another machine changes, and at the
// start, when a change may have been missed. The service calls at the machines itself, because the servers may be
// away, and watch machines only while there are volumes with copies.
func (s *Service) watchContacts(ctx context.Context) error {
	ticker := time.NewTicker(contactInterval)
	defer ticker.Stop()
	var wish *machinepb.WatchResponse
	var last []contact
	for {
		select {
		case wish = <-s.accepted:
		case <-ticker.C:
		case <-ctx.Done():
			return ctx.Err()
		}
		contacts := contactsOf(ctx, wish)
		if !slices.Equal(contacts, last) {
			s.reaper.Alert()
		}
		last = contacts
	}
}

// contactsOf returns the contacts with the peers of a valid wish.
func contactsOf(ctx context.Context, wish *machinepb.WatchResponse) []contact {
	isDeposed := slices.ContainsFunc(wish.GetVolumes(), func(v *copiespb.Volume) bool {
		return slices.Contains(v.GetDeposed(), wish.GetMachine().GetName())
	})
	var contacts []contact
	for _, peer := range wish.GetPeers() {
		c := contact{addr: peer.GetAddr(), isDown: peer.GetDown(), isIsolated: isDeposed || peer.GetDeposed()}
		contacts = append(contacts, c)
		// The mesh can fail by itself, and a provider's firewall may close the port outside of it.
		isInMesh := wish.GetSettings().GetNetwork() == machinepb.Network_NETWORK_MESH && len(peer.GetPublicKey()) > 0
		if isInMesh {
			c.addr = peer.GetMeshAddr()
			contacts = append(contacts, c)
		}
	}
	var calls task.WaitGroup
	for i := range contacts {
		c := &contacts[i]
		calls.Go(func() {
			err := dialService(ctx, c.addr)
			c.accepts = err == nil
			c.refuses = errors.Is(err, syscall.ECONNREFUSED)
		})
	}
	calls.Wait()
	return contacts
}

// dialService opens a connection to the service of another machine, and closes it.
func dialService(ctx context.Context, host string) error {
	addr, err := parseAddr(host)
	if err != nil {
		return err
	}
	dialer := net.Dialer{Timeout: contactInterval}
	conn, err := dialer.DialContext(ctx, "tcp", netip.AddrPortFrom(addr, link.Port).String())
	if err != nil {
		return err
	}
	return conn.Close()
}
