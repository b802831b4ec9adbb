package agent

import (
	"context"
	"net"

	"waypoint/agent/edge"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/internal/ids"
)

// newAppPorts makes the listeners for the TCP ports of apps. They use the address of the URL service, so the result is
// nil for a node that serves no URLs.
func (a *Agent) newAppPorts() *edge.Ports {
	if a.urls.listener == nil {
		return nil
	}
	cfg := edge.PortsConfig{Connect: a.connectPublished, Report: a.reportPorts}
	if bound := a.urls.listener.Addr().(*net.TCPAddr); !bound.IP.IsUnspecified() {
		cfg.Host = bound.IP.String()
	}
	return edge.NewPorts(a.edge, cfg)
}

// connectPublished implements edge.PortsConfig.Connect.
func (a *Agent) connectPublished(ctx context.Context, instance *deploymentpb.Instance, port uint32) (net.Conn, error) {
	return a.tunnels.ConnectPublished(ctx, a.newestRow(instance), port)
}

// reportPorts implements edge.PortsConfig.Report.
func (a *Agent) reportPorts(ctx context.Context, results []*commandpb.PortResult) error {
	report := &commandpb.PortsReport{NodeId: a.node.ID, Ports: results}
	_, err := a.cluster.Consensus.Apply(ctx, &commandpb.Command{
		RequestId: ids.At(a.node.Now()),
		TokenId:   commandpb.NodeTokenID(a.node.ID),
		Kind:      &commandpb.Command_PortsReport{PortsReport: report},
	})
	return err
}
