package mesh

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/wgctrl"

	"waypoint/internal/hostnet"
)

// Link is the mesh's interface on this machine. It is not safe for concurrent use.
type Link struct {
	logger    hclog.Logger
	userspace *userspace // nil unless wireguard-go runs in this process
	peers     []Peer     // the peers that the interface has got from this process
	sessions  sessions
}

// New returns a Link, and changes nothing yet.
func New(logger hclog.Logger) *Link { return &Link{logger: logger} }

// Apply creates the interface, or repairs it. It does not interrupt the traffic of peers that stay as they are, and it
// is cheap enough to be called every second.
func (l *Link) Apply(key Key, cfg Config) (Status, error) {
	mtu := mtuFor(cfg)
	link, err := l.provide(mtu)
	if err != nil {
		return Status{}, fmt.Errorf("create the interface %s: %w", Interface, err)
	}
	if err := setUp(link, cfg, mtu); err != nil {
		return Status{}, fmt.Errorf("set up the interface %s: %w", Interface, err)
	}
	status, err := l.configure(key, cfg)
	if err != nil {
		return Status{}, fmt.Errorf("configure WireGuard: %w; check that no other program has the port %d/udp",
			err, cfg.Port)
	}
	return status, nil
}

// Remove deletes the interface, if it exists.
func (l *Link) Remove() error {
	l.Close()
	link, err := find()
	if link != nil {
		err = netlink.LinkDel(link)
	}
	if err != nil {
		return fmt.Errorf("delete the interface %s: %w", Interface, err)
	}
	return nil
}

// Close stops wireguard-go. The interface stays, so that connections over it survive a restart of this process. With
// the kernel's WireGuard, it also goes on working.
func (l *Link) Close() {
	if l.userspace != nil {
		l.userspace.close()
		l.userspace = nil
	}
}

// find returns the interface, or nil if it does not exist.
func find() (netlink.Link, error) {
	link, err := netlink.LinkByName(Interface)
	if errors.As(err, new(netlink.LinkNotFoundError)) {
		return nil, nil
	}
	return link, err
}

// provide returns the interface, with either kind of WireGuard behind it.
func (l *Link) provide(mtu int) (netlink.Link, error) {
	link, err := find()
	if err != nil {
		return nil, err
	}
	isKernel := link != nil && link.Type() == "wireguard"
	isUserspace := link != nil && l.userspace != nil && l.userspace.isRunning()
	if isKernel || isUserspace {
		return link, nil
	}
	l.Close()
	if link == nil {
		attributes := netlink.NewLinkAttrs()
		attributes.Name = Interface
		err := netlink.LinkAdd(&netlink.Wireguard{LinkAttrs: attributes})
		if err == nil {
			return netlink.LinkByName(Interface)
		}
		if !errors.Is(err, unix.EOPNOTSUPP) {
			return nil, err
		}
	}
	l.userspace, err = startUserspace(mtu, l.logger)
	if err != nil {
		return nil, fmt.Errorf("the kernel has no WireGuard, and wireguard-go does not start: %w", err)
	}
	return netlink.LinkByName(Interface)
}

// setUp gives the interface its MTU and its only address, and switches it on.
func setUp(link netlink.Link, cfg Config, mtu int) error {
	if link.Attrs().MTU != mtu {
		if err := netlink.LinkSetMTU(link, mtu); err != nil {
			return err
		}
	}
	// The list is interrupted if a container starts meanwhile. An address that it misses is only set again.
	addrs, err := netlink.AddrList(link, netlink.FAMILY_V4)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return err
	}
	wanted := netlink.Addr{IPNet: new(ipNet(cfg.Addr))}
	hasAddr := false
	for _, addr := range addrs {
		if addr.Equal(wanted) {
			hasAddr = true
		} else if err := netlink.AddrDel(link, &addr); err != nil {
			return err
		}
	}
	if !hasAddr {
		if err := netlink.AddrReplace(link, &wanted); err != nil {
			return err
		}
	}
	if link.Attrs().RawFlags&unix.IFF_UP != 0 {
		return nil
	}
	return netlink.LinkSetUp(link)
}

// configure gives WireGuard its key, its port and its peers. Package wgctrl reaches both kinds of WireGuard.
func (l *Link) configure(key Key, cfg Config) (Status, error) {
	// A client knows only the kinds that exist when it is made, and the kernel loads its module with the interface.
	control, err := wgctrl.New()
	if err != nil {
		return Status{}, err
	}
	defer control.Close()
	device, err := control.Device(Interface)
	if err != nil {
		return Status{}, err
	}
	now := time.Now()
	l.sessions = l.sessions.update(device, now)
	change, due := changes(device, key, cfg, l.peers, l.sessions.lost(now))
	if due {
		if err := control.ConfigureDevice(Interface, change); err != nil {
			return Status{}, err
		}
	}
	l.peers = cfg.Peers
	status := Status{Kind: "kernel", Reached: l.sessions.reached(cfg.Peers, now)}
	if l.userspace == nil {
		return status, nil
	}
	status.Kind = "userspace"
	// wireguard-go also comes up by itself, but then only logs that its port is taken.
	return status, l.userspace.device.Up()
}

// mtuFor returns the largest MTU with which encrypted packets fit the links that lead to the peers.
func mtuFor(cfg Config) int {
	smallest := ethernetMTU
	if own := hostnet.MTU(cfg.Outside); own > 0 {
		smallest = min(smallest, own)
	}
	for _, peer := range cfg.Peers {
		routes, err := netlink.RouteGet(peer.Outside.AsSlice())
		if err != nil || len(routes) == 0 {
			continue // The network is not up yet, and a later call corrects the MTU.
		}
		link, err := netlink.LinkByIndex(routes[0].LinkIndex)
		if err == nil {
			smallest = min(smallest, link.Attrs().MTU)
		}
	}
	return smallest - overhead
}
