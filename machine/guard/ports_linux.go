package guard

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"waypoint/machine/firewall"
)

// buildBridge is the engine's default bridge, to which BuildKit connects the steps of builds.
const buildBridge = "docker0"

// port is the machine's end of a veth pair on a bridge.
type port struct {
	link   netlink.Link
	bridge string
}

// newPorts returns the ports that have no group yet.
func newPorts() ([]port, error) {
	links, err := netlink.LinkList()
	// Containers that start side by side often interrupt a listing.
	for tries := 0; errors.Is(err, netlink.ErrDumpInterrupted) && tries < 10; tries++ {
		links, err = netlink.LinkList()
	}
	if err != nil {
		return nil, fmt.Errorf("list the interfaces: %w", err)
	}
	names := map[int]string{}
	for _, link := range links {
		names[link.Attrs().Index] = link.Attrs().Name
	}
	var ports []port
	for _, link := range links {
		bridge := names[link.Attrs().MasterIndex]
		if link.Type() == "veth" && bridge != "" && link.Attrs().Group == firewall.GroupNew {
			ports = append(ports, port{link, bridge})
		}
	}
	return ports, nil
}

// assignGroups gives groups to ports that existed before the engine was asked for its containers.
func assignGroups(ports []port, found containers) error {
	if len(ports) == 0 {
		return nil
	}
	// An open file keeps the kernel from giving the ID of its namespace to another one.
	files := map[string]*os.File{}
	for _, path := range slices.Concat(found.confined, found.besideBuilds) {
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		defer file.Close()
		files[path] = file
	}
	// The other end of a port may have moved into its container since the first listing. A listing also makes the kernel
	// give IDs to the namespaces.
	current, err := newPorts()
	if err != nil {
		return err
	}
	owners := map[int]string{} // the paths of the namespaces, by their IDs
	for path, file := range files {
		id, err := netlink.GetNetNsIdByFd(int(file.Fd()))
		if err != nil {
			return fmt.Errorf("identify the network namespace %s: %w", path, err)
		}
		if id >= 0 {
			owners[id] = path
		}
	}
	for _, p := range current {
		isSame := func(other port) bool { return other.link.Attrs().Index == p.link.Attrs().Index }
		if !slices.ContainsFunc(ports, isSame) {
			continue
		}
		err := netlink.LinkSetGroup(p.link, found.groupOf(p.bridge, owners[p.link.Attrs().NetNsID]))
		if err != nil && !errors.Is(err, unix.ENODEV) {
			return fmt.Errorf("set the group of interface %s: %w", p.link.Attrs().Name, err)
		}
	}
	return nil
}

// groupOf returns the group for a port that leads from a bridge to a namespace, which is empty unless c has its path.
func (c containers) groupOf(bridge, namespace string) int {
	if slices.Contains(c.offline, namespace) {
		return firewall.GroupOffline
	}
	isStep := len(c.builds) > 0 && bridge == buildBridge && !slices.Contains(c.besideBuilds, namespace)
	if isStep || slices.Contains(c.confined, namespace) {
		return firewall.GroupConfined
	}
	return firewall.GroupFree
}
