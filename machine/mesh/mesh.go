// Package mesh keeps the WireGuard interface through which a machine reaches the other machines. It uses the kernel's
// WireGuard, or runs wireguard-go in this process if the kernel has none. It needs Linux and CAP_NET_ADMIN.
//
// The package must not know where its configuration comes from, nor what uses the interface.
//
// The MTU is 80 bytes less than that of the link to the other machines, and at most 1420. With wireguard-go, the
// traffic between containers pauses while this process restarts, but connections stay open.
//
// The servers' own traffic stays outside of the mesh. Raft and the API have TLS, and must work while the mesh is
// down. Containers also reach the servers outside of the mesh, and cannot reach the mesh's addresses.
package mesh

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"waypoint/internal/atomicfile"
)

// Interface is the name of the mesh's network interface.
const Interface = "waypoint0"

// Key is a private or a public key of WireGuard.
type Key = wgtypes.Key

// Config is the mesh as one machine sees it.
type Config struct {
	// Addr is the machine's address in the mesh, with the length of the mesh's prefix.
	Addr netip.Prefix
	// Outside is the address at which the peers reach the machine.
	Outside netip.Addr
	// Port is the UDP port of WireGuard on all machines.
	Port  uint16
	Peers []Peer
}

// Peer is another machine of the mesh.
type Peer struct {
	Name    string
	Key     Key
	Addr    netip.Addr // in the mesh
	Outside netip.Addr
}

// Status says how the mesh works.
type Status struct {
	// Kind is "kernel" or "userspace".
	Kind string
	// Reached has the names of the peers with a current session, in the order of Config.Peers.
	Reached []string
}

const (
	// keepalive keeps the flow open in firewalls and NAT. It also makes WireGuard shake hands as soon as a peer is
	// configured, so that the peers of a restarted machine do not go on using a session that it has lost.
	keepalive = 25 * time.Second
	// sessionLife is how long WireGuard uses the keys of one handshake.
	sessionLife = 3 * time.Minute

	// overhead is what WireGuard adds to a packet that it sends by IPv6, in bytes. By IPv4, it adds 20 bytes less.
	overhead = 80
	// ethernetMTU limits the MTU of a link, because jumbo frames seldom get all the way to a peer.
	ethernetMTU = 1500
)

// LoadKey returns the private key in a file. If there is no such file, it creates one with a new key.
func LoadKey(path string) (Key, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return createKey(path)
	}
	if err != nil {
		return Key{}, fmt.Errorf("read the WireGuard key: %w", err)
	}
	key, err := wgtypes.ParseKey(strings.TrimSpace(string(text)))
	if err != nil {
		return Key{}, fmt.Errorf("the WireGuard key in %s is damaged: remove the file to get a new key", path)
	}
	return key, nil
}

func createKey(path string) (Key, error) {
	key, err := wgtypes.GeneratePrivateKey()
	if err != nil {
		return Key{}, fmt.Errorf("generate a WireGuard key: %w", err)
	}
	if err := atomicfile.Write(path, []byte(key.String()+"\n"), 0o600); err != nil {
		return Key{}, fmt.Errorf("save the WireGuard key: %w", err)
	}
	return key, nil
}

// changes returns what makes a device agree with the key and the configuration, and whether there is anything to do.
// It leaves out what is right already, because a new key or port ends all sessions. Before has the peers that the
// device got last time: its own endpoints cannot be compared, since they follow a peer's packets through NAT.
func changes(device *wgtypes.Device, key Key, cfg Config, before []Peer, lost []Key) (change wgtypes.Config, due bool) {
	// WireGuard may alter some bits of a private key, which do not affect the public key.
	if device.PublicKey != key.PublicKey() {
		change.PrivateKey = &key
	}
	if device.ListenPort != int(cfg.Port) {
		change.ListenPort = new(int(cfg.Port))
	}
	present := map[Key]bool{}
	for _, peer := range device.Peers {
		isWanted := slices.ContainsFunc(cfg.Peers, func(p Peer) bool { return p.Key == peer.PublicKey })
		present[peer.PublicKey] = isWanted && !slices.Contains(lost, peer.PublicKey)
		if !present[peer.PublicKey] {
			change.Peers = append(change.Peers, wgtypes.PeerConfig{PublicKey: peer.PublicKey, Remove: true})
		}
	}
	for _, peer := range cfg.Peers {
		if present[peer.Key] && slices.Contains(before, peer) && change.ListenPort == nil {
			continue
		}
		change.Peers = append(change.Peers, wgtypes.PeerConfig{
			PublicKey:                   peer.Key,
			Endpoint:                    net.UDPAddrFromAddrPort(netip.AddrPortFrom(peer.Outside, cfg.Port)),
			PersistentKeepaliveInterval: new(keepalive),
			ReplaceAllowedIPs:           true,
			AllowedIPs:                  []net.IPNet{ipNet(netip.PrefixFrom(peer.Addr, peer.Addr.BitLen()))},
		})
	}
	return change, change.PrivateKey != nil || change.ListenPort != nil || len(change.Peers) > 0
}

// sessions has the last handshake with each peer, by its key.
type sessions map[Key]session

// session is a handshake. Its age is measured without the date that WireGuard reports, because a step of the clock
// would make all sessions look lost at once.
type session struct {
	date   time.Time
	seenAt time.Time // has a monotonic reading
}

// update returns the sessions that a device has now. Without earlier ones, as after a restart, only the dates tell
// their ages.
func (s sessions) update(device *wgtypes.Device, now time.Time) sessions {
	next := sessions{}
	for _, peer := range device.Peers {
		date := peer.LastHandshakeTime
		switch {
		case date.IsZero():
		case date.Equal(s[peer.PublicKey].date):
			next[peer.PublicKey] = s[peer.PublicKey]
		case s == nil:
			next[peer.PublicKey] = session{date: date, seenAt: now.Add(-now.Sub(date).Abs())}
		default:
			next[peer.PublicKey] = session{date: date, seenAt: now}
		}
	}
	return next
}

// lost returns the peers that must be removed and added again. WireGuard refuses a handshake that is dated earlier
// than the peer's last one. Only a removal makes it forget a date from the time when that peer's clock was ahead.
func (s sessions) lost(now time.Time) (keys []Key) {
	for key, last := range s {
		if now.Sub(last.seenAt) >= sessionLife {
			keys = append(keys, key)
		}
	}
	return keys
}

// reached returns the names of the peers with a current session.
func (s sessions) reached(peers []Peer, now time.Time) (names []string) {
	for _, peer := range peers {
		if last, exists := s[peer.Key]; exists && now.Sub(last.seenAt) < sessionLife {
			names = append(names, peer.Name)
		}
	}
	return names
}

func ipNet(prefix netip.Prefix) net.IPNet {
	return net.IPNet{IP: prefix.Addr().AsSlice(), Mask: net.CIDRMask(prefix.Bits(), prefix.Addr().BitLen())}
}
