package deployment

import (
	"slices"

	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/errs"
	"waypoint/rpc/names"
)

// checkPorts refuses ports that cannot be published.
func checkPorts(req *deploymentpb.CreateDeploymentRequest) error {
	specs := req.GetPorts()
	for i, spec := range specs {
		name := spec.GetName()
		if err := names.Check("port", name); err != nil {
			return err
		}
		isTCP := spec.GetProtocol() == deploymentpb.TCP
		switch {
		case !isTCP && spec.GetProtocol() != deploymentpb.UDP:
			return errs.New(errs.Invalid, `port %s needs the protocol "tcp" or "udp"`, name)
		case !deploymentpb.ValidPort(spec.GetTarget()) || !deploymentpb.ValidPort(spec.GetPublished()):
			return errs.New(errs.Invalid, "the numbers of port %s must be from 1 to 65535", name)
		case slices.ContainsFunc(specs[:i], spec.Collides):
			return errs.New(errs.Invalid, "two ports publish %s", spec.Label())
		case isTCP && spec.GetOnMachines():
			return errs.New(errs.Invalid, "port %s is for TCP, which only the servers publish", name)
		case !isTCP && (spec.GetProxyProtocol() || len(spec.GetAllow()) > 0):
			return errs.New(errs.Invalid, "port %s is for UDP, which has neither allow nor proxy_protocol", name)
		case isTCP && !req.GetEntrypoint():
			return errs.New(errs.Invalid, "app %s runs without the entrypoint, through which servers reach port %s: "+
				"remove its port block, or use the entrypoint", req.GetApp().GetApp(), name)
		}
		for _, text := range spec.GetAllow() {
			if _, err := hostnamepb.ParseNetwork(text); err != nil {
				return errs.New(errs.Invalid, "allow of port %s: %w", name, err)
			}
		}
	}
	return nil
}
