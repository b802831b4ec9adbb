// Package data runs examples/guestbook with its database on three machines, and injects faults while a guest signs it. Its
// tests and "make bench-data" judge the results, each by its own limits. It sees what a user of the machines could see.
package data

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"waypoint/api/databasepb"
	"waypoint/client"
	"waypoint/internal/wait"
	"waypoint/test/dockerd"
	"waypoint/test/harness"
	"waypoint/test/machines"
)

const (
	host = "web.localhost"
	// diskSize is how many bytes each machine has for volumes. A tenth of it is the limit for a backlog of WAL.
	diskSize = 640 << 20
	// patience limits each wait. It is for a busy machine, and for the swarm, whose elections take up to 20 s each.
	patience = 3 * time.Minute
)

// Site is the guestbook on three machines.
type Site struct {
	Swarm *machines.Swarm

	logf    func(format string, args ...any)
	api     *client.Client
	guest   *harness.Guest
	probes  *probes
	summary string // the last one that was logged
	lost    int    // entries and probes, in all faults so far
}

// Start starts the machines and Waypoint on them; machines.Main must have called the caller. Bin has the binaries, and dir gets
// the files. Logf is told how the database changes. Close the site also after an error, unless it is nil.
func Start(ctx context.Context, bin, dir string, logf func(string, ...any)) (*Site, error) {
	swarm, err := machines.NewSwarm(ctx, harness.New(bin, dir), 3)
	if err != nil {
		return nil, err
	}
	s := &Site{Swarm: swarm, logf: logf, probes: &probes{logf: logf}}
	loaded := make(chan error, 1)
	go func() { loaded <- swarm.Machines[0].Load(ctx, dockerd.Patroni()) }()
	err = swarm.Cluster.Start(ctx, len(swarm.Machines))
	for _, m := range swarm.Machines {
		if err == nil {
			err = errors.Join(m.LimitVolumes(ctx, diskSize), swarm.StartRunner(ctx, m))
		}
	}
	if err := errors.Join(err, <-loaded); err != nil {
		return s, err
	}
	if s.api, err = swarm.Cluster.Dial(0); err != nil {
		return s, err
	}
	return s, until(ctx, func() error { return swarm.Managers(ctx, len(swarm.Machines)) })
}

// Deploy deploys the guestbook from its folder, with more lines in its database block, and starts the guest and the probes.
func (s *Site) Deploy(ctx context.Context, example, more string) error {
	c := s.Swarm.Cluster
	c.WorkDir = filepath.Join(c.Dir, "guestbook")
	if err := harness.CopyGuestbook(c.WorkDir, example); err != nil {
		return err
	}
	const block = "database \"db\" {\n"
	path := filepath.Join(c.WorkDir, "waypoint.hcl")
	text, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, []byte(strings.Replace(string(text), block, block+more, 1)), 0o600)
	}
	if err == nil {
		err = s.up(ctx)
	}
	if err != nil {
		return err
	}
	primary, err := s.With(ctx, databasepb.Role_ROLE_PRIMARY)
	if err == nil {
		_, err = primary.SQL(ctx, probeSchema)
	}
	for _, m := range s.Swarm.Machines {
		err = errors.Join(err, s.probes.start(m))
	}
	if err != nil {
		return err
	}
	s.guest = harness.StartGuest(ctx, host, c.Nodes...)
	return s.awaitHealth(ctx)
}

func (s *Site) up(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, wait.Scaled(2*patience))
	defer cancel()
	if out, err := s.Swarm.Cluster.Command(ctx, "up", "-var=postgres="+dockerd.PostgresMajor()).CombinedOutput(); err != nil {
		return fmt.Errorf("waypoint up: %w\n%s", err, out)
	}
	return nil
}

// Close switches all machines off.
func (s *Site) Close(ctx context.Context) error {
	if s.guest != nil {
		s.guest.Stop()
	}
	if s.api != nil {
		_ = s.api.Close() // it only reads
	}
	defer s.probes.running.Wait()
	return s.Swarm.Close(ctx)
}

// Status returns what "waypoint database status" shows.
func (s *Site) Status(ctx context.Context) (*databasepb.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, wait.Scaled(5*time.Second))
	defer cancel()
	list, err := databasepb.NewDatabaseServiceClient(s.api.Conn()).ListDatabases(ctx, &databasepb.ListDatabasesRequest{})
	if err != nil {
		return nil, fmt.Errorf("ask for the status: %w", err)
	}
	if n := len(list.GetDatabases()); n != 1 {
		return nil, fmt.Errorf("there are %d databases, want 1", n)
	}
	status := list.GetDatabases()[0]
	if status.GetSummary() != s.summary {
		s.summary = status.GetSummary()
		s.logf("status: %s", s.summary)
	}
	return status, nil
}

// Member is a member of the database, with its container and the server on its machine.
type Member struct {
	machines.Container
	Name string
	Node *harness.Node
}

// With waits until a member has a role, and returns it.
func (s *Site) With(ctx context.Context, role databasepb.Role) (member Member, err error) {
	err = until(ctx, func() error {
		status, err := s.Status(ctx)
		if err != nil {
			return err
		}
		found := status.With(role).GetMember()
		at := slices.IndexFunc(s.Swarm.Machines, func(m *machines.Machine) bool { return m.Name == found.GetHost() })
		if at < 0 {
			return fmt.Errorf("there is no %s: %s", role.Text(), status.GetSummary())
		}
		member.Name, member.Node = found.GetName(), s.Swarm.Cluster.Nodes[at]
		member.Container, err = s.Swarm.Machines[at].Container(ctx, "label=waypoint.member="+member.Name)
		return err
	})
	return member, err
}

// SQL runs commands in the member's PostgreSQL, as its administrator, and returns their rows.
func (m Member) SQL(ctx context.Context, commands ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, wait.Scaled(time.Minute))
	defer cancel()
	args := []string{"exec", m.ID, "psql", "--host=/tmp", "--quiet", "--no-align", "--tuples-only", "--set=ON_ERROR_STOP=1"}
	for _, command := range commands {
		args = append(args, "--command="+command)
	}
	return m.Machine.Docker(ctx, args...)
}

// WriteWAL has a primary fill segments of WAL, of 1 MiB each, and then remove those that it may.
func (m Member) WriteWAL(ctx context.Context, segments int) error {
	commands := slices.Repeat([]string{"SELECT pg_logical_emit_message(true, '', ''), pg_switch_wal()"}, segments)
	_, err := m.SQL(ctx, append(commands, "CHECKPOINT")...)
	return err
}

// awaitHealth returns when the next fault would be the only one, and no request fails any more.
func (s *Site) awaitHealth(ctx context.Context) error {
	return until(ctx, func() error {
		status, err := s.Status(ctx)
		if err != nil {
			return err
		}
		if !status.GetHealthy() {
			return fmt.Errorf("the database is not healthy: %s", status.GetSummary())
		}
		// The status can be as old as a member's lease.
		if err := s.probes.replicating(len(s.Swarm.Machines)); err != nil {
			return err
		}
		if err := errors.Join(s.Swarm.Managers(ctx, len(s.Swarm.Machines)), s.Swarm.Cluster.Voters(ctx, len(s.Swarm.Machines))); err != nil {
			return err
		}
		_, before, _ := s.guest.Result()
		if err := s.guest.Await(ctx, 45, patience); err != nil { // for longer than a request's timeout
			return err
		}
		if _, failed, last := s.guest.Result(); failed > before {
			return fmt.Errorf("requests still fail: %w", last)
		}
		return nil
	})
}

// Logs returns what the containers of the database have printed since a time, also those that have ended.
func (s *Site) Logs(ctx context.Context, since time.Time) string {
	var text strings.Builder
	for _, m := range s.Swarm.Machines {
		list, _ := m.Docker(ctx, "ps", "--all", "--filter=label=waypoint.member", "--format={{.Names}}") // none if it is off
		for name := range strings.FieldsSeq(list) {
			fmt.Fprintf(&text, "%s on %s:\n%s", name, m.Name, logs(ctx, machines.Container{Machine: m, ID: name}, since))
		}
	}
	return text.String()
}

func until(ctx context.Context, check func() error) error { return harness.Until(ctx, patience, check) }
