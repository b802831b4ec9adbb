package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"waypoint/internal/ids"
)

// An engine's default address pools last for 30 networks, most of them with 65,536 addresses. So once it has some
// networks, projects get a part of one such block each.
const (
	labelBlock  = "waypoint.block" // of a network: the prefix that its subnet is a part of
	fewNetworks = 8                // an engine with fewer chooses subnets itself
	subnetBits  = 22               // a bridge has at most 1,023 containers anyway
	subnetTries = 16               // other jobs may take the same subnet
)

// subnets chooses the addresses of an engine's networks.
type subnets struct {
	*client.Client
	local bool // the engine is on this machine
}

// createBridge creates a network for the containers of a project, and returns its ID.
func (s subnets) createBridge(ctx context.Context, name string, options client.NetworkCreateOptions) (id string, err error) {
	var tried []netip.Prefix // the engine does not list a network while it creates it
	for range subnetTries {
		sized := options
		block, subnet, ferr := s.freeSubnet(ctx, options, tried)
		if ferr != nil {
			return "", ferr
		}
		if subnet.IsValid() {
			sized.IPAM, sized.Labels = &network.IPAM{Config: []network.IPAMConfig{{Subnet: subnet}}}, maps.Clone(options.Labels)
			sized.Labels[labelBlock] = block.String()
		}
		var created client.NetworkCreateResult
		created, err = s.NetworkCreate(ctx, name, sized)
		if taken := err != nil && strings.Contains(err.Error(), "overlap"); !taken && !poolsExhausted(err) {
			return created.ID, err
		}
		tried = append(tried, subnet)
	}
	return "", fmt.Errorf(`%w; remove unused networks with "docker network prune", or add default-address-pools to the engine's daemon.json`, err)
}

// poolsExhausted recognizes the error of engines before and since release 27.
func poolsExhausted(err error) bool {
	return err != nil && (strings.Contains(err.Error(), "non-overlapping IPv4 address pool") || strings.Contains(err.Error(), "fully subnetted"))
}

// freeSubnet returns a subnet for a new network and the block that it is a part of; none if the engine is to choose.
// Tried are its earlier results, which the engine has refused.
func (s subnets) freeSubnet(ctx context.Context, options client.NetworkCreateOptions, tried []netip.Prefix) (block, subnet netip.Prefix, err error) {
	found, err := s.NetworkList(ctx, client.NetworkListOptions{})
	if err != nil || len(found.Items) < fewNetworks && len(tried) == 0 {
		return block, subnet, err
	}
	var blocks []netip.Prefix
	used := slices.Clone(tried)
	for _, n := range found.Items {
		if ours, err := netip.ParsePrefix(n.Labels[labelBlock]); err == nil && !slices.Contains(blocks, ours) {
			blocks = append(blocks, ours)
		}
		for _, config := range n.IPAM.Config {
			used = append(used, config.Subnet)
		}
	}
	if block, subnet = firstFree(blocks, used); subnet.IsValid() {
		return block, subnet, nil
	}
	next, err := s.nextBlock(ctx, options)
	if blocks = []netip.Prefix{next}; poolsExhausted(err) {
		blocks, err = s.spareBlocks(), nil
	}
	block, subnet = firstFree(blocks, used)
	return block, subnet, err
}

// nextBlock returns the subnet that the engine would give to a new network: it knows its pools and its machine's routes.
func (s subnets) nextBlock(ctx context.Context, options client.NetworkCreateOptions) (block netip.Prefix, err error) {
	probe, err := s.NetworkCreate(ctx, "waypoint-probe-"+ids.New(), options) // Destroy finds it by its labels
	if err != nil {
		return block, err
	}
	found, err := s.NetworkInspect(ctx, probe.ID, client.NetworkInspectOptions{})
	for _, config := range found.Network.IPAM.Config {
		if config.Subnet.Addr().Is4() {
			block = config.Subnet
		}
	}
	_, removed := s.NetworkRemove(ctx, probe.ID, client.NetworkRemoveOptions{})
	if errdefs.IsNotFound(removed) {
		return block, nil
	}
	return block, errors.Join(err, removed)
}

// spareBlocks returns private addresses outside of the default pools that the engine's machine is not in.
func (s subnets) spareBlocks() []netip.Prefix {
	addrs, err := net.InterfaceAddrs()
	if err != nil || !s.local {
		return nil
	}
	spare := []netip.Prefix{netip.MustParsePrefix("172.16.0.0/16"), netip.MustParsePrefix("10.255.0.0/16")}
	return slices.DeleteFunc(spare, func(block netip.Prefix) bool {
		return slices.ContainsFunc(addrs, func(addr net.Addr) bool {
			own, err := netip.ParsePrefix(addr.String())
			return err == nil && own.Overlaps(block)
		})
	})
}

// firstFree returns the first subnet of one of the blocks that overlaps none in use. Blocks that are small enough are not divided.
func firstFree(blocks, used []netip.Prefix) (block, subnet netip.Prefix) {
	for _, block := range blocks {
		if !block.Addr().Is4() || block.Bits() >= subnetBits {
			continue
		}
		first := block.Masked().Addr().As4()
		for i := range 1 << (subnetBits - block.Bits()) {
			offset := i << (32 - subnetBits)
			addr := netip.AddrFrom4([4]byte{first[0] | byte(offset>>24), first[1] | byte(offset>>16), first[2] | byte(offset>>8), 0})
			if subnet := netip.PrefixFrom(addr, subnetBits); !slices.ContainsFunc(used, subnet.Overlaps) {
				return block, subnet
			}
		}
	}
	return netip.Prefix{}, netip.Prefix{}
}
