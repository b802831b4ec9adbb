package machine

import (
	"context"
	"net"
	"slices"
	"strconv"

	"google.golang.org/grpc"

	"waypoint/api/linkpb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/link"
	"waypoint/rpc/diagnosis/inventory"
	"waypoint/rpc/machine/trial"
)

// Trial tries the machines.
func (h handlers) Trial(req *machinepb.TrialRequest, stream grpc.ServerStreamingServer[machinepb.TrialResponse]) error {
	tx, err := h.cfg.State.Read(stream.Context())
	if err != nil {
		return err
	}
	result, err := h.Try(stream.Context(), tx, req.GetRequired(), func(text string) {
		_ = stream.Send(&machinepb.TrialResponse{Progress: text}) // A failure ends the context.
	})
	if err != nil {
		return err
	}
	return stream.Send(&machinepb.TrialResponse{Result: result})
}

// Try tries the machines that are up or required. A machine that fails is no error.
func (s *Service) Try(
	ctx context.Context, tx *state.Tx, required []string, progress func(string),
) (*machinepb.TrialResult, error) {
	for _, name := range required {
		if tx.Machine(name) == nil {
			return nil, errs.New(errs.NotFound, `there is no machine %q: see "waypoint machine list"`, name)
		}
	}
	result := &machinepb.TrialResult{}
	var machines []trial.Machine
	for _, m := range s.gather(tx).Machines {
		switch {
		case m.Row == nil:
			trial.Skip(result, m.Name, linkpb.TrialRequest_STEP_BEGIN, "it has no machine service")
		case !m.Up() && !slices.Contains(required, m.Name):
			trial.Skip(result, m.Name, linkpb.TrialRequest_STEP_BEGIN, "it is down")
		default:
			machines = append(machines, s.planTrial(tx, m, result))
		}
	}
	trial.Run(ctx, machines, result, progress)
	return result, context.Cause(ctx)
}

// planTrial says what a machine must be able to do, and notes in the result what it is spared.
func (s *Service) planTrial(tx *state.Tx, m *inventory.Machine, result *machinepb.TrialResult) trial.Machine {
	store := m.Row.GetFacts().GetStore()
	hasCopies := tx.MachineSettings().GetVolumeCopies() > 1 || len(tx.AllCopies()) > 0
	planned := trial.Machine{
		Name:    m.Name,
		Copies:  hasCopies && store.GetUnsupported() == "",
		Builds:  m.SwarmRole() != runnerpb.SwarmRole_SWARM_ROLE_UNSPECIFIED,
		Joins:   m.Row.GetDrain() == nil,
		Manages: m.SwarmRole() == runnerpb.SwarmRole_SWARM_ROLE_MANAGER,
	}
	if hasCopies && !planned.Copies {
		trial.Skip(result, m.Name, linkpb.TrialRequest_STEP_COPY, store.GetUnsupported())
	}
	if !planned.Builds {
		trial.Skip(result, m.Name, linkpb.TrialRequest_STEP_BUILD, "it has no runner that uses the swarm")
	} else if !planned.Joins {
		trial.Skip(result, m.Name, linkpb.TrialRequest_STEP_REACH, "a drained machine cannot join a network of the swarm")
	}
	// Outside of the mesh, only copies need the port of the machine service.
	var hosts []string
	if planned.Copies {
		hosts = append(hosts, m.Row.GetAddr())
	}
	if tx.MachineSettings().GetNetwork() == machinepb.Network_NETWORK_MESH {
		hosts = append(hosts, m.Row.GetMeshAddr())
	}
	planned.Ports, planned.OwnPorts = serverAddrs(tx, m)
	for _, host := range hosts {
		planned.Ports = append(planned.Ports, net.JoinHostPort(host, strconv.Itoa(link.Port)))
	}
	planned.Optional = len(hosts) == 0
	service := link.Target{Addr: append(hosts, m.Row.GetAddr())[0], Key: store.GetKey()}
	planned.Connect = func() (linkpb.LinkServiceClient, error) { return s.cfg.Link(service) }
	return planned
}

// serverAddrs returns the addresses of a machine's server that the other machines need, and those that only visitors do.
func serverAddrs(tx *state.Tx, m *inventory.Machine) (forMachines, forVisitors []string) {
	if m.Server == nil {
		return nil, nil
	}
	node := tx.Node(m.Server.ID)
	forMachines = []string{node.GetAddr(), node.GetLockAddr(), node.GetGossipAddr()}
	forVisitors = []string{node.GetUrlHttpAddr(), node.GetDnsAddr()}
	if tx.Zone() != "" { // A server whose URLs the others do not reach is left out of the zone.
		forMachines = append(forMachines, node.GetUrlAddr())
	} else {
		forVisitors = append(forVisitors, node.GetUrlAddr())
	}
	known := machineAddrs(tx)
	isElsewhere := func(addr string) bool {
		host, _, _ := net.SplitHostPort(addr) // A port that is off has no host.
		return !slices.Contains(known, host)
	}
	return slices.DeleteFunc(forMachines, isElsewhere), slices.DeleteFunc(forVisitors, isElsewhere)
}
