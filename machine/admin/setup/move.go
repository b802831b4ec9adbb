package setup

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/machinepb"
	"waypoint/api/volumepb"
	"waypoint/internal/pace"
	"waypoint/machine/admin/lifecycle"
)

// This file moves an adopted swarm into the mesh. Docker can change neither the address of a node nor the MTU of a
// network, and containers do not reach each other while only some nodes have moved. So the machines leave their swarm
// together, and make a new one.

const (
	// moveFile is on each machine while a move is unfinished. It has Plan.Todo as JSON, which can only be found out
	// while the old swarm runs.
	moveFile = "/var/lib/waypoint-mesh-move"
	// NewSwarmSetting lets a runner make a new swarm. It is below /run, so that it cannot outlive a reboot.
	NewSwarmSetting = "/run/systemd/system/waypoint-runner.service.d/new-swarm.conf"
	// volumesTimeout is a few times as long as a runner takes to notice that its volumes are on a new node.
	volumesTimeout = 45 * time.Second
)

// unfinishedMove returns a machine that an earlier run has begun to move into the mesh, or nil.
func (s *survey) unfinishedMove() *facts {
	if s.cluster.machineSettings().GetNetwork() != machinepb.Network_NETWORK_MESH {
		return nil // Nothing was stopped yet.
	}
	return find(s.machines, func(f *facts) bool { return f.moveTodo != "" && s.cluster.accepts(f.runnerLogin) })
}

// checkMove returns the problems of a move. Each machine of the swarm must take part, or it would be left behind.
func checkMove(s *survey, p *Plan) (problems Problems) {
	if !p.MovesSwarm {
		if f := s.unfinishedMove(); f != nil {
			problems.addf(f.label(), `its move into the mesh is unfinished: `+
				`run "waypoint machine init -network=mesh" with all machines`)
		}
		return problems
	}
	for _, status := range s.others() {
		problems.addf(status.GetMachine().GetName(), `all machines must move into the mesh together: `+
			`name this one too, or run "waypoint machine remove" if it is gone`)
	}
	for _, runner := range filter(s.cluster.standingRunners(), hasSwarmRole) {
		isGiven := slices.ContainsFunc(s.machines, func(f *facts) bool { return f.Name == runner.GetHost() })
		if !isGiven && s.registered(runner.GetHost()) == nil {
			problems.addf(runner.GetHost(), `it is in the swarm, but was not adopted: run "waypoint machine add" for it`)
		}
	}
	for _, m := range p.Machines {
		registered := s.registered(m.Name)
		switch {
		case registered == nil || m.newRunner:
			problems.addf(m.facts.label(), "it is not set up yet: run this command without -network first")
		case registered.GetDrain() != nil:
			problems.addf(m.facts.label(), `it is drained: run "waypoint machine resume %s" first`, m.Name)
		}
	}
	return problems
}

// moves reports whether a machine's engine is to get into the new swarm.
func (p *Plan) moves(m *Machine) bool {
	return p.MovesSwarm && (m.facts.docker.inSwarm() || m.facts.runnerConfig.values["swarm"] == "true")
}

// swarmMove has the steps of a move. They do nothing unless the plan moves the swarm.
type swarmMove struct{ setup *Setup }

// planRestarts finds out what the user must run after a move.
func (mv swarmMove) planRestarts(ctx context.Context) error {
	s := mv.setup
	if begun := s.survey.unfinishedMove(); begun != nil {
		if err := json.Unmarshal([]byte(begun.moveTodo), &s.Plan.Todo); err != nil {
			return fmt.Errorf("read %s on %s: %w", moveFile, begun.Name, err)
		}
		return nil
	}
	conn := s.session.conn
	apps, err := deploymentpb.NewDeploymentServiceClient(conn).Status(ctx, &deploymentpb.StatusRequest{})
	if err != nil {
		return fmt.Errorf("list the apps: %w", err)
	}
	databases, err := databasepb.NewDatabaseServiceClient(conn).ListDatabases(ctx, &databasepb.ListDatabasesRequest{})
	if err != nil {
		return fmt.Errorf("list the databases: %w", err)
	}
	cluster := &lifecycle.Cluster{Apps: apps.GetApps(), Databases: databases.GetDatabases()}
	s.Plan.Todo, err = cluster.Restarts()
	return err
}

// onMoving runs a script on each machine that moves.
func (mv swarmMove) onMoving(ctx context.Context, purpose, script string, args ...string) error {
	s := mv.setup
	return onEach(filter(s.Plan.Machines, s.Plan.moves), func(m *Machine) error {
		return s.run(ctx, m.facts, purpose, script, args...)
	})
}

// begin leaves word on the machines that they move, before the cluster gets its mesh.
func (mv swarmMove) begin(ctx context.Context) error {
	s := mv.setup
	todo, err := json.Marshal(s.Plan.Todo)
	if err != nil {
		return err
	}
	return mv.onMoving(ctx, "write "+moveFile, "begin-move.sh", moveFile, string(todo))
}

// leaveSwarm ends the old swarm, once the mesh works. A repeated run also ends a new swarm that is incomplete.
func (mv swarmMove) leaveSwarm(ctx context.Context) (err error) {
	s := mv.setup
	if !s.Plan.MovesSwarm {
		return nil
	}
	if s.survey.cluster, err = s.session.read(ctx); err != nil {
		return err
	}
	err = onEach(filter(s.Plan.Machines, s.Plan.moves), func(m *Machine) (err error) {
		s.options.Progress(m.Name, "stopping the runner")
		text := s.Plan.runnerConfigOf(m, s.survey.cluster.machine(m.Name).GetMeshAddr())
		if m.facts.runnerConfig, err = parseConfig(runnerConfig, strings.Split(text, "\n")); err != nil {
			return err
		}
		m.facts.Runner.Active = false
		return s.run(ctx, m.facts, "stop the runner", "stop-runner.sh", runnerConfig, text)
	})
	if err != nil {
		return err
	}
	s.options.Progress("", "stopping all apps and databases")
	if err := mv.onMoving(ctx, "drain the swarm", "drain-swarm.sh"); err != nil {
		return err
	}
	if err := mv.onMoving(ctx, "stop the swarm's containers", "stop-tasks.sh"); err != nil {
		return err
	}
	s.options.Progress("", "leaving the old swarm")
	return mv.onMoving(ctx, "leave the old swarm", "abandon-swarm.sh")
}

// makeSwarm lets the first machine make the swarm that startRunners has the others join.
func (mv swarmMove) makeSwarm(ctx context.Context) (err error) {
	s := mv.setup
	first := find(s.Plan.Machines, s.Plan.moves)
	if first == nil {
		return nil
	}
	// A runner makes no new swarm while another runner claims to manage the old one.
	err = s.session.await(ctx, func(c *clusterState) string {
		if runner := find(c.standingRunners(), inSwarm); runner != nil {
			return "the runner of " + runner.GetHost() + " is still in the old swarm: stop it"
		}
		return ""
	})
	if err != nil {
		return err
	}
	if s.survey.cluster, err = s.session.read(ctx); err != nil {
		return err
	}
	return onEach([]*Machine{first}, func(m *Machine) error {
		s.options.Progress(m.Name, "making a new swarm")
		if err := s.run(ctx, m.facts, "let the runner make a swarm", "allow-new-swarm.sh", NewSwarmSetting); err != nil {
			return err
		}
		if err := s.startRunner(ctx, m); err != nil {
			return err
		}
		m.facts.Runner.Active = true
		return s.run(ctx, m.facts, "restart the runner", "forbid-new-swarm.sh", NewSwarmSetting)
	})
}

// finish makes sure that the new swarm uses the mesh, and waits until the projects can be deployed into it.
func (mv swarmMove) finish(ctx context.Context) error {
	s := mv.setup
	moved := filter(s.Plan.Machines, s.Plan.moves)
	if len(moved) == 0 {
		return nil
	}
	nodes := make([]string, len(moved))
	err := onEach(moved, func(m *Machine) error {
		printed, err := s.host(m).Run(ctx, "swarm-node.sh")
		if err != nil {
			return fmt.Errorf("ask Docker for its swarm: %w", err)
		}
		node, text, _ := strings.Cut(strings.TrimSpace(printed), " ")
		nodes[slices.Index(moved, m)] = node
		addr, _ := netip.ParseAddr(text) // No network contains an invalid address.
		if !s.Plan.meshPrefix.Contains(addr) {
			return fmt.Errorf("its engine has the address %q, which is not in the mesh: "+
				"remove what overrides swarm_addr of %s from the runner's unit and from %s", text, runnerConfig, runnerEnv)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := mv.onMoving(ctx, "remove "+moveFile, "finish-move.sh", moveFile, NewSwarmSetting); err != nil {
		return err
	}
	mv.awaitVolumes(ctx, nodes)
	return nil
}

// awaitVolumes waits for a while until the runners have recorded that their volumes are on the nodes with these IDs.
// It does not fail, because a deployment says what is wrong with its volume.
func (mv swarmMove) awaitVolumes(ctx context.Context, nodes []string) {
	s := mv.setup
	isOutdated := func(record *volumepb.Volume) bool {
		v := record.GetVolume()
		hasMoved := slices.ContainsFunc(s.Plan.Machines, func(m *Machine) bool {
			return m.Name == v.Agent() && s.Plan.moves(m)
		})
		return hasMoved && v.GetMissingSince() == nil && !slices.Contains(nodes, v.GetMachine())
	}
	ctx, cancel := context.WithTimeout(ctx, volumesTimeout)
	defer cancel()
	for range pace.Attempts(ctx, time.Second) {
		list, err := volumepb.NewVolumeServiceClient(s.session.conn).List(ctx, &volumepb.ListRequest{})
		if err == nil && !slices.ContainsFunc(list.GetVolumes(), isOutdated) {
			return
		}
	}
}
