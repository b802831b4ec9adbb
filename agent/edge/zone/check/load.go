package check

import (
	"context"
	"fmt"
	"net"

	"github.com/miekg/dns"
	"google.golang.org/grpc"

	"waypoint/api/clusterpb"
	"waypoint/api/hostnamepb"
)

// Load gives the checker the cluster's URL settings, hostnames and nodes.
func (c *Checker) Load(ctx context.Context, cc grpc.ClientConnInterface) error {
	api := hostnamepb.NewHostnameServiceClient(cc)
	settings, err := api.GetSettings(ctx, &hostnamepb.GetSettingsRequest{})
	if err != nil {
		return fmt.Errorf("get the settings of URLs: %w", err)
	}
	hostnames, err := api.ListHostnames(ctx, &hostnamepb.ListHostnamesRequest{})
	if err != nil {
		return fmt.Errorf("list hostnames: %w", err)
	}
	members, err := clusterpb.NewClusterClient(cc).Members(ctx, &clusterpb.MembersRequest{})
	if err != nil {
		return fmt.Errorf("list members: %w", err)
	}
	c.Settings = settings.GetSettings()
	c.Hostnames = hostnames.GetHostnames()
	for _, m := range members.GetMembers() {
		c.Nodes = append(c.Nodes, m.GetNode())
	}
	return nil
}

// SystemResolvers returns IP:port of the resolvers in /etc/resolv.conf, or nil if that file cannot be read.
func SystemResolvers() (addrs []string) {
	system, err := dns.ClientConfigFromFile("/etc/resolv.conf")
	if err != nil {
		return nil
	}
	for _, server := range system.Servers {
		addrs = append(addrs, net.JoinHostPort(server, system.Port))
	}
	return addrs
}
