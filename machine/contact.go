package machine

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"waypoint/api/copiespb"
	"waypoint/api/machinepb"
	"waypoint/internal/link"
	"waypoint/internal/task"
)

// contactInterval is the time between two calls at the other machines, and how long each may take. No machine reboots
// faster.
const contactInterval = 2 * time.Second

// contact is what the service knows about one address of another machine.
type contact struct {
	addr string
	// accepts and refuses say how the port of the machine's service has answered. A machine that is off does neither.
	accepts, refuses bool
	// isDown and isIsolated are what the cluster says. Two machines are isolated while one of them is deposed.
	isDown, isIsolated bool
}

// watchContacts has the connections of containers checked whenever the contact with another machine changes, and at
// the start, when a change may have been missed. The service calls at the machines itself, because the servers may be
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
