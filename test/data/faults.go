package data

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"waypoint/api/databasepb"
	"waypoint/internal/task"
	"waypoint/test/harness"
	"waypoint/test/machines"
)

// The promises.
const (
	machineBar = 12 * time.Second
	plannedBar = 3 * time.Second
)

// lockTTL is how long the primary's lock lasts unless it is renewed or revoked.
const lockTTL = 20 * time.Second

// PrimaryOff switches off the machine of the primary. On a new site, that also leads the servers and the swarm.
func PrimaryOff() Fault {
	return Fault{
		Name: "primary's machine off", Bar: machineBar,
		Inject: func(_ context.Context, s *Scene) error { return s.Swarm.Kill(s.Primary.Node) },
		Mend:   func(ctx context.Context, s *Scene) error { return s.powerOn(ctx, s.Primary) },
	}
}

// PrimaryFrozen lets the primary's machine stand still for a time that must not cause a failover.
func PrimaryFrozen() Fault {
	return Fault{
		Name: "primary's machine frozen for 5 s", KeepsPrimary: true,
		Inject: func(ctx context.Context, s *Scene) error { return s.Primary.Machine.Freeze(ctx, 5*time.Second) },
	}
}

// ReplicationCut drops the packets between the primary and its synchronous replica. Both still reach a server.
func ReplicationCut() Fault {
	f := CutOff()
	f.Name = "primary cut off from the synchronous replica"
	f.KeepsPrimary = true
	f.Inject = func(ctx context.Context, s *Scene) error {
		return machines.Cut(ctx, s.Primary.Machine, s.Synchronous.Machine)
	}
	return f
}

// ServersAway kills all servers, for longer than a primary goes on that has lost its synchronous replica too.
func ServersAway() Fault {
	return Fault{
		Name: "all servers away for 10 s", Outage: true, KeepsPrimary: true, // the guest comes through the servers
		Inject: func(ctx context.Context, s *Scene) error {
			for _, node := range s.Swarm.Cluster.Nodes {
				node.Kill()
			}
			return harness.Pause(ctx, 10*time.Second)
		},
		Mend: func(ctx context.Context, s *Scene) error {
			group := task.NewGroup(ctx)
			for _, node := range s.Swarm.Cluster.Nodes {
				group.Go("", func(context.Context) error { return node.Start(ctx) })
			}
			return group.Wait()
		},
	}
}

// SynchronousOff switches off the machine of the replica for which writes wait.
func SynchronousOff() Fault {
	return Fault{
		Name: "synchronous replica's machine off", Bar: machineBar, KeepsPrimary: true,
		Inject: func(_ context.Context, s *Scene) error { return s.Swarm.Kill(s.Synchronous.Node) },
		Mend:   func(ctx context.Context, s *Scene) error { return s.powerOn(ctx, s.Synchronous) },
	}
}

// CutFrom drops the packets from the primary's machine to the others.
func CutFrom() Fault { return cut("packets from the primary dropped", machines.CutOneWay) }

// CutTo drops the packets from the others to the primary's machine.
func CutTo() Fault {
	return cut("packets to the primary dropped", func(ctx context.Context, primary, other *machines.Machine) error {
		return machines.CutOneWay(ctx, other, primary)
	})
}

// CutOff drops the packets in both directions.
func CutOff() Fault {
	return cut("primary cut off", func(ctx context.Context, primary, other *machines.Machine) error {
		return machines.Cut(ctx, primary, other)
	})
}

// cut begins with the synchronous replica. So the other one may get more WAL, and must be rewound before it can confirm writes.
func cut(name string, between func(ctx context.Context, primary, other *machines.Machine) error) Fault {
	return Fault{
		Name: name,
		Inject: func(ctx context.Context, s *Scene) error {
			return errors.Join(between(ctx, s.Primary.Machine, s.Synchronous.Machine), between(ctx, s.Primary.Machine, s.Replica.Machine))
		},
		Mend: func(ctx context.Context, s *Scene) error { return machines.Heal(ctx, s.Swarm.Machines...) },
	}
}

// PrimaryKilled kills the primary's container. Its runner reports that, so nobody waits for its lock to expire.
func PrimaryKilled() Fault {
	return Fault{
		Name: "primary's container killed", Bar: machineBar,
		Inject: func(ctx context.Context, s *Scene) error { return s.Primary.Kill(ctx) },
	}
}

// PatroniPaused stops the primary's Patroni for good, while its PostgreSQL runs on. The container has to end by itself.
func PatroniPaused() Fault {
	return Fault{
		Name: "primary's Patroni paused",
		Inject: func(ctx context.Context, s *Scene) error {
			if err := s.Primary.Pause(ctx, "patroni"); err != nil {
				return err
			}
			return awaitLine(ctx, s.Primary, s.Begin, "stopping this primary")
		},
	}
}

// PatroniSilent keeps the API of the primary's Patroni from answering, for longer than the watchdog waits. Patroni renews its lock
// meanwhile, so the primary must stay. Another port does to every version what busy workers do since 4.1.1.
func PatroniSilent() Fault {
	const config = "/waypoint/config/patroni"
	reload := func(ctx context.Context, m Member, change, wait string) error {
		_, err := m.Machine.Docker(ctx, "exec", m.ID, "timeout", "120", "bash", "-ec",
			change+`; kill -HUP $(grep -ls '^patroni$' /proc/[0-9]*/comm | cut -d/ -f3); `+wait)
		return err
	}
	return Fault{
		Name: "primary's Patroni API silent", Outage: true, // the proxies ask that API too
		Inject: func(ctx context.Context, s *Scene) error {
			return reload(ctx, s.Primary, `echo 'restapi: {listen: "127.0.0.1:8009"}' >`+config+"/moved.yml",
				`while (: <>/dev/tcp/127.0.0.1/8008) 2>/dev/null; do sleep 0.2; done; sleep 20`)
		},
		// This fails if the container has ended.
		Mend: func(ctx context.Context, s *Scene) error {
			return reload(ctx, s.Primary, "rm "+config+"/moved.yml", "")
		},
	}
}

// LeaderKilled switches off the primary's machine and, as soon as its lock has expired, kills the leader of the two other servers.
// That is started again at once, as by systemd, since one server can decide nothing.
func LeaderKilled() Fault {
	f := PrimaryOff()
	f.Name, f.Bar = "primary's machine off, then the servers' leader killed", 0
	f.Inject = func(ctx context.Context, s *Scene) error {
		if err := s.Swarm.Kill(s.Primary.Node); err != nil {
			return err
		}
		var leader *harness.Node
		err := until(ctx, func() (err error) {
			if leader, err = s.Swarm.Cluster.Leader(ctx); err == nil && !leader.Running() {
				err = errors.New("the servers have no new leader")
			}
			return err
		})
		if err == nil {
			err = s.awaitDeposed(ctx)
		}
		if err != nil {
			return err
		}
		leader.Kill()
		if err := leader.Start(ctx); err != nil {
			return err
		}
		s.guest.Through(s.Synchronous.Node, s.Replica.Node)
		return nil
	}
	return f
}

// awaitDeposed returns when the primary has lost its lock.
func (s *Scene) awaitDeposed(ctx context.Context) error {
	return until(ctx, func() error {
		status, err := s.Status(ctx)
		if m := status.Member(s.Primary.Name); m.GetRole() == databasepb.Role_ROLE_PRIMARY || m.GetUnconfirmed() {
			err = fmt.Errorf("%s is still the primary", s.Primary.Name)
		}
		return err
	})
}

// TwoOff switches off both machines that have all confirmed writes, for longer than the lock lasts.
func TwoOff() Fault {
	return Fault{
		Name: "two machines off for 25 s", Outage: true,
		Inject: func(ctx context.Context, s *Scene) error {
			if err := s.Swarm.Kill(s.Primary.Node, s.Synchronous.Node); err != nil {
				return err
			}
			return harness.Pause(ctx, lockTTL+5*time.Second)
		},
		Mend: func(ctx context.Context, s *Scene) error { return s.powerOn(ctx, s.Primary, s.Synchronous) },
	}
}

// DiskFull leaves no byte free for the primary's volumes, until another member has taken over.
func DiskFull() Fault {
	return Fault{
		Name: "primary's disk full",
		Inject: func(ctx context.Context, s *Scene) error {
			if err := s.Primary.Machine.LimitVolumes(ctx, 0); err != nil {
				return err
			}
			return s.awaitDeposed(ctx)
		},
		Mend: func(ctx context.Context, s *Scene) error { return s.Primary.Machine.LimitVolumes(ctx, diskSize/2) },
	}
}

// ReplicaBehind stops the PostgreSQL of the other replica until the primary has dropped the WAL that this needs.
func ReplicaBehind() Fault {
	return Fault{
		Name: "replica too far behind",
		Inject: func(ctx context.Context, s *Scene) error {
			if err := s.Replica.Pause(ctx, "postgres"); err != nil {
				return err
			}
			// WAL for a day takes longer than the primary waits for a silent replica.
			if err := until(ctx, func() error { return s.probes.replicating(2) }); err != nil {
				return err
			}
			needed, err := s.Primary.SQL(ctx, "SELECT pg_walfile_name(pg_current_wal_lsn())")
			if err != nil {
				return err
			}
			return until(ctx, func() error {
				kept, err := s.Primary.SQL(ctx, "SELECT name FROM pg_ls_waldir()")
				if err == nil && slices.Contains(strings.Fields(kept), needed) {
					err = errors.Join(fmt.Errorf("the primary keeps %s", needed), s.Primary.WriteWAL(ctx, 80))
				}
				return err
			})
		},
		Mend: func(ctx context.Context, s *Scene) error {
			if err := s.Replica.Resume(ctx, "postgres"); err != nil {
				return err
			}
			return awaitLine(ctx, s.Replica, s.Begin, "copying the primary's data again")
		},
	}
}

// Replaced loses the machine of the synchronous replica for good. One with an empty disk gets its member.
func Replaced() Fault {
	f := SynchronousOff()
	f.Name = "synchronous replica's machine replaced"
	f.Mend = func(ctx context.Context, s *Scene) error {
		lost := s.Synchronous
		err := until(ctx, func() error { // until the swarm has noticed
			_, err := s.Swarm.Cluster.Run(ctx, "runner", "remove", lost.Machine.Name)
			return err
		})
		if err := errors.Join(err, lost.Machine.Replace(), lost.Machine.LimitVolumes(ctx, diskSize), s.powerOn(ctx, lost)); err != nil {
			return err
		}
		if err := until(ctx, func() error { return s.Swarm.Managers(ctx, len(s.Swarm.Machines)) }); err != nil {
			return err
		}
		return s.up(ctx)
	}
	return f
}

// Switchover is "waypoint database switchover". No connection that is opened meanwhile may be refused.
func Switchover() Fault {
	return Fault{
		Name: "switchover", Bar: plannedBar,
		Inject: func(ctx context.Context, s *Scene) error {
			refusals := make(chan error, 1)
			go func() { refusals <- s.connectUntilMoved(ctx) }()
			_, err := s.Swarm.Cluster.Run(ctx, "database", "switchover")
			return errors.Join(err, <-refusals)
		},
	}
}

// connectUntilMoved opens one connection after the other through the proxies, until one leads to another primary. It
// returns an error if one fails, or leads to a replica.
func (s *Scene) connectUntilMoved(ctx context.Context) error {
	const script = `source /waypoint/config/settings
		export PGHOST=db PGUSER=$app_user PGDATABASE=$app_database PGPASSWORD=$app_password PGTARGETSESSIONATTRS=primary
		at=$(hostname -i)
		while [[ $(hostname -i) == *"$at"* ]]; do
			at=$(psql --no-align --tuples-only --command='SELECT host(inet_server_addr())')
			sleep 0.05
		done`
	_, err := s.Primary.Machine.Docker(ctx, "exec", s.Primary.ID, "timeout", "120", "bash", "-ec", script)
	return err
}

// ProxyKilled kills the proxy on a machine with an app. The pause is that of this app.
func ProxyKilled() Fault {
	return Fault{Name: "proxy's container killed", Inject: func(ctx context.Context, s *Scene) error {
		for _, m := range s.Swarm.Machines {
			apps, err := m.Docker(ctx, "ps", "--quiet", "--filter=label=waypoint.app=web")
			if err != nil {
				return err
			}
			if app, _, _ := strings.Cut(apps, "\n"); app != "" {
				return s.killProxy(ctx, machines.Container{Machine: m, ID: app})
			}
		}
		return errors.New("no machine has an app")
	}}
}

func (s *Scene) killProxy(ctx context.Context, app machines.Container) error {
	proxy, err := app.Machine.Container(ctx, "label=waypoint.member=proxy")
	if err != nil {
		return err
	}
	begin := time.Now()
	if err := proxy.Kill(ctx); err != nil {
		return err
	}
	err = until(ctx, func() error {
		_, err := app.Machine.Docker(ctx, "exec", app.ID, "sh", "-c", `timeout 1 wget -q -O /dev/null "http://127.0.0.1:${PORT:-3000}/"`)
		return err
	})
	s.pause = time.Since(begin)
	return err
}

// awaitLine returns when the container that a member had has printed a text.
func awaitLine(ctx context.Context, m Member, since time.Time, text string) error {
	return until(ctx, func() error {
		if !strings.Contains(logs(ctx, m.Container, since), text) {
			return fmt.Errorf("%s has not said %q", m.Name, text)
		}
		return nil
	})
}

func nodes(members []Member) (all []*harness.Node) {
	for _, m := range members {
		all = append(all, m.Node)
	}
	return all
}
