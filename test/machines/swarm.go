package machines

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"waypoint/test/dockerd"
	"waypoint/test/harness"
)

// Swarm is a Waypoint cluster on machines: each has a server and a runner, and their Docker engines are one swarm.
// Commands run on the machine User, as if a person worked there.
type Swarm struct {
	Cluster  *harness.Cluster
	Machines []*Machine // that of Cluster.Nodes[i] is Machines[i]
	User     *Machine
	// OwnState gives each runner a state directory on its machine's disk. Otherwise they share one.
	OwnState bool
}

// NewSwarm starts n machines for a cluster that does not run yet.
func NewSwarm(ctx context.Context, c *harness.Cluster, n int) (*Swarm, error) {
	all, err := Start(ctx, n)
	if err != nil {
		return nil, err
	}
	s := &Swarm{Cluster: c, Machines: all, User: all[0]}
	c.Host = func(role harness.Role, i int) harness.Host {
		if role == harness.NodeRole {
			return all[i]
		}
		return s.User
	}
	return s, nil
}

// Close switches all machines off.
func (s *Swarm) Close(ctx context.Context) error {
	return errors.Join(Stop(s.Machines), s.Cluster.Close(ctx))
}

// StartRunner runs "waypoint runner agent -swarm" on a machine, and returns when it takes jobs.
func (s *Swarm) StartRunner(ctx context.Context, m *Machine) error {
	path := s.runnerLog(m)
	log, err := os.Create(path)
	if err != nil {
		return err
	}
	defer log.Close() // the process has its own descriptor
	cmd := harness.CommandIn(context.WithoutCancel(ctx), s.Cluster, m, "runner", "agent", "-swarm")
	cmd.Stdout, cmd.Stderr = log, log
	if s.OwnState {
		cmd.Env = append(cmd.Env, "XDG_STATE_HOME="+filepath.Join(m.dir, "state"))
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	m.runner = cmd.Process
	go func() { _ = cmd.Wait() }() // it ends with the machine
	return harness.Until(ctx, time.Minute, func() error {
		text, err := os.ReadFile(path)
		if err == nil && !strings.Contains(string(text), "ready for jobs") {
			err = fmt.Errorf("the runner on %s is not ready:\n%s", m.Name, text)
		}
		return err
	})
}

// RestartRunner stops the runner on a machine as a service manager does, and starts the one in Cluster.Bin.
func (s *Swarm) RestartRunner(ctx context.Context, m *Machine) error {
	group := -m.runner.Pid
	if err := syscall.Kill(group, syscall.SIGTERM); err != nil {
		return err
	}
	err := harness.Until(ctx, time.Minute, func() error {
		if syscall.Kill(group, 0) == nil {
			return fmt.Errorf("the runner on %s is still running", m.Name)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return s.StartRunner(ctx, m)
}

// Managers returns an error unless the engines of n machines are managers of one swarm and can reach each other.
func (s *Swarm) Managers(ctx context.Context, n int) error {
	list, err := s.User.Docker(ctx, "node", "ls", "--format={{.Hostname}} {{.Status}} {{.ManagerStatus}}")
	if err != nil {
		return err
	}
	if ready := strings.Count(list, " Ready Reachable") + strings.Count(list, " Ready Leader"); ready != n {
		return fmt.Errorf("%d of %d engines are managers of the swarm:\n%s", ready, n, list)
	}
	return nil
}

// Load gives an image to the engines of all machines, which must be on.
func (s *Swarm) Load(ctx context.Context, image dockerd.Image) error {
	return together(s.Machines, func(m *Machine) error { return m.Load(ctx, image) })
}

// Kill switches off the machines of some nodes, at the same time. If User was there, it moves to another one.
func (s *Swarm) Kill(nodes ...*harness.Node) error {
	defer s.moveUser()
	return together(nodes, func(n *harness.Node) error {
		if err := s.machine(n).Kill(); err != nil {
			return err
		}
		<-n.Ended()
		return nil
	})
}

func (s *Swarm) moveUser() {
	for _, m := range s.Machines {
		if !s.User.Running() && m.Running() {
			s.User = m
		}
	}
}

// PowerOn switches the machines of some nodes on again, at the same time, and returns when their servers and runners are
// ready. Others may stay off, if most servers run then. Unlike Boot, it does not wait for the swarm: see Managers.
func (s *Swarm) PowerOn(ctx context.Context, nodes ...*harness.Node) error {
	defer s.moveUser()
	return together(nodes, func(n *harness.Node) error {
		m := s.machine(n)
		if m.Running() {
			return fmt.Errorf("machine %s is on", m.Name)
		}
		if err := m.Boot(); err != nil {
			return err
		}
		if err := n.Start(ctx); err != nil {
			return err
		}
		return s.StartRunner(ctx, m)
	})
}

// Boot switches the machine of a node on again, with the server and the runner, and waits for the whole cluster.
func (s *Swarm) Boot(ctx context.Context, n *harness.Node) error {
	if err := s.BootEngine(ctx, n); err != nil {
		return err
	}
	if err := n.Restart(ctx); err != nil {
		return err
	}
	// A manager that returns can depose the leader of the swarm several times, and each election takes up to 20 s.
	return harness.Until(ctx, 3*time.Minute, func() error { return s.Managers(ctx, len(s.Machines)) })
}

// BootEngine switches the machine of a node on again, with the runner, but without the server.
func (s *Swarm) BootEngine(ctx context.Context, n *harness.Node) error {
	m := s.machine(n)
	if err := m.Boot(); err != nil {
		return err
	}
	return s.StartRunner(ctx, m)
}

// Engines returns the state of the engines of a node's machine, of which the swarm may know several.
func (s *Swarm) Engines(ctx context.Context, n *harness.Node) (states []string, err error) {
	list, err := s.User.Docker(ctx, "node", "ls", "--format={{.Hostname}} {{.Status}}")
	for line := range strings.Lines(list) {
		if host, state, _ := strings.Cut(strings.TrimSpace(line), " "); host == s.machine(n).Name {
			states = append(states, state)
		}
	}
	slices.Sort(states)
	return states, err
}

// Replace switches off the machine of a node, if it is on, and gives it a new disk for its Docker engine.
func (s *Swarm) Replace(n *harness.Node) error {
	return errors.Join(s.Kill(n), s.machine(n).Replace())
}

func (s *Swarm) machine(n *harness.Node) *Machine {
	for i, other := range s.Cluster.Nodes {
		if other == n {
			return s.Machines[i]
		}
	}
	return nil
}

// Logs returns the last lines of each server, runner and engine.
func (s *Swarm) Logs(lines int) string {
	var text strings.Builder
	for i, m := range s.Machines {
		logs := []string{s.runnerLog(m), filepath.Join(m.dir, "log")}
		if i < len(s.Cluster.Nodes) {
			logs = append(logs, s.Cluster.Nodes[i].Log)
		}
		for _, path := range logs {
			all, err := os.ReadFile(path)
			if err != nil {
				continue // it has not been started
			}
			last := strings.Split(strings.TrimSpace(string(all)), "\n")
			fmt.Fprintf(&text, "%s:\n%s\n", path, strings.Join(last[max(0, len(last)-lines):], "\n"))
		}
	}
	return text.String()
}

func (s *Swarm) runnerLog(m *Machine) string {
	return filepath.Join(s.Cluster.Dir, "runner-"+m.Name+".log")
}
