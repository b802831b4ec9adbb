package fsm

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/portpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// maxPortRanges bounds the open ranges, which are part of the row of the machines' settings.
const maxPortRanges = 1000

// checkPorts refuses a new deployment that wants a port of another app. A port that is not open is no reason to
// refuse it, unless its platform is going to publish the port.
func checkPorts(o *op, d *deploymentpb.Deployment) error {
	if len(d.GetPorts()) == 0 {
		return nil
	}
	rules := o.PortRules()
	for _, spec := range d.GetPorts() {
		status := o.For(o.caller.scope).CheckPort(rules, d.GetApp(), spec)
		isTaken := status.GetState() == deploymentpb.PortState_PORT_STATE_TAKEN
		isAvailable := status.GetState() == deploymentpb.PortState_PORT_STATE_PENDING
		if isTaken || (spec.GetOnMachines() && !isAvailable) {
			return errs.New(errs.Conflict, "%s", status.GetProblem())
		}
	}
	return nil
}

// claimPorts makes an app the owner of the free ports that it wants, and of no others.
func claimPorts(o *op, app *apppb.Ref) {
	releasePorts(o, app)
	if len(o.AppsWithPorts(app)) == 0 {
		return
	}
	rules := o.PortRules()
	for _, wanted := range o.WantedPorts(app) {
		claim := o.PortClaim(wanted.GetProtocol(), wanted.GetPublished())
		isOwn := proto.Equal(claim.GetApp(), app)
		isNewer := wanted.Deployment.GetSequence() > claim.GetAllowSequence()
		switch {
		case claim == nil && wanted.Claimable() && rules.Allow(wanted.GetProtocol(), wanted.GetPublished()):
			putClaim(o, wanted, nil)
		case isOwn && isNewer && wanted.Serves:
			// Only a release changes who is admitted, so that a deployment that fails exposes nothing.
			putClaim(o, wanted, claim.GetListeners())
		}
	}
}

func putClaim(o *op, wanted state.WantedPort, listeners []*portpb.Listener) {
	state.Put(o.WriteTx, &portpb.Claim{
		Protocol:      wanted.GetProtocol(),
		Number:        wanted.GetPublished(),
		App:           wanted.Deployment.GetApp(),
		Allow:         wanted.GetAllow(),
		AllowSequence: wanted.Deployment.GetSequence(),
		Listeners:     listeners,
	})
}

// releasePorts frees the ports that an app no longer wants. Another app that wants one of them gets it only with its
// next deployment or release, so that clients do not suddenly reach the data of another workspace.
func releasePorts(o *op, app *apppb.Ref) {
	claims := o.PortClaimsOf(app)
	if len(claims) == 0 {
		return
	}
	wanted := o.WantedPorts(app)
	for _, claim := range claims {
		if !slices.ContainsFunc(wanted, func(w state.WantedPort) bool { return claim.Matches(w.PortSpec) }) {
			state.Delete(o.WriteTx, claim)
		}
	}
}

// portRangesChange opens or closes ports for apps.
func portRangesChange(o *op, c *commandpb.PortRangesChange) (*commandpb.Result, error) {
	ranges := c.GetChange().GetRanges()
	if slices.ContainsFunc(ranges, func(r *portpb.Range) bool { return !r.Valid() }) {
		return nil, errs.New(errs.Invalid, `a range needs the protocol "tcp" or "udp", and ports from 1 to 65535`)
	}
	old := o.MachineSettings()
	row := proto.CloneOf(old)
	if c.GetChange().GetClose() {
		row.PortRanges = portpb.Without(old.GetPortRanges(), ranges)
	} else {
		if err := checkNotReserved(o, ranges); err != nil {
			return nil, err
		}
		row.PortRanges = portpb.Union(old.GetPortRanges(), ranges)
	}
	if len(row.GetPortRanges()) > maxPortRanges {
		return nil, errs.New(errs.Exhausted, "at most %d ranges can be open: open wider ones", maxPortRanges)
	}
	if proto.Equal(row, old) {
		return unchanged(), nil
	}
	state.Put(o.WriteTx, row)
	for _, claim := range slices.Concat(o.PortClaims(deploymentpb.TCP), o.PortClaims(deploymentpb.UDP)) {
		if !portpb.Contains(row.GetPortRanges(), claim.GetProtocol(), claim.GetNumber()) {
			state.Delete(o.WriteTx, claim)
		}
	}
	claimOpened(o, old.GetPortRanges())
	return done(), nil
}

// checkNotReserved refuses to open a single port that no app can get. A wider range may well contain such ports.
func checkNotReserved(o *op, ranges []*portpb.Range) error {
	rules := o.PortRules()
	for _, r := range ranges {
		user := rules.ReservedBy(r.GetProtocol(), r.GetFirst())
		if user != "" && r.GetFirst() == r.GetLast() {
			return errs.New(errs.Conflict, "port %s belongs to %s: let the app publish another port", r.Label(), user)
		}
	}
	return nil
}

// claimOpened gives each port that has just been opened to the app that wants it. If several apps want a port, none
// gets it before its next deployment or release, because a guess could expose the wrong one.
func claimOpened(o *op, openBefore []*portpb.Range) {
	rules := o.PortRules()
	var opened []state.WantedPort
	rivals := map[string]int{}
	for _, app := range o.AppsWithPorts(nil) {
		for _, wanted := range o.WantedPorts(app) {
			protocol, number := wanted.GetProtocol(), wanted.GetPublished()
			if rules.Allow(protocol, number) && !portpb.Contains(openBefore, protocol, number) {
				opened = append(opened, wanted)
				rivals[wanted.Label()]++
			}
		}
	}
	for _, wanted := range opened {
		if wanted.Claimable() && rivals[wanted.Label()] == 1 {
			putClaim(o, wanted, nil)
		}
	}
}

// portsReport records on which TCP ports a server listens.
func portsReport(o *op, c *commandpb.PortsReport) (*commandpb.Result, error) {
	nodeID := c.GetNodeId()
	if nodeID == "" || nodeID != o.caller.nodeID {
		return nil, errs.New(errs.PermissionDenied, "only a server itself reports on which ports it listens")
	}
	isOutdated := func(l *portpb.Listener) bool { return l.GetNodeId() == nodeID || o.Node(l.GetNodeId()) == nil }
	for _, result := range c.GetPorts() {
		claim := o.PortClaim(deploymentpb.TCP, result.GetNumber())
		if claim == nil {
			continue // The port was freed while the report was on its way.
		}
		row := proto.CloneOf(claim)
		row.Listeners = slices.DeleteFunc(row.Listeners, isOutdated)
		row.Listeners = append(row.Listeners, &portpb.Listener{NodeId: nodeID, Error: result.GetError()})
		slices.SortFunc(row.Listeners, func(a, b *portpb.Listener) int {
			return strings.Compare(a.GetNodeId(), b.GetNodeId())
		})
		state.Put(o.WriteTx, row)
	}
	return done(), nil
}
