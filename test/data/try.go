package data

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"

	"waypoint/api/databasepb"
	"waypoint/test/harness"
	"waypoint/test/machines"
)

// Fault is something that happens to a healthy site.
type Fault struct {
	Name string
	// Bar is the longest pause that is promised; 0: none is.
	Bar time.Duration
	// Outage says that no write can be confirmed until the fault is mended.
	Outage bool
	// KeepsPrimary makes it an error if the primary is replaced or restarted.
	KeepsPrimary bool
	// Inject begins the fault. Mend, which may be nil, ends it, as far as that is not Waypoint's task.
	Inject, Mend func(context.Context, *Scene) error

	lasts bool
}

// Lasting returns the fault without its end, which saves the time for that. The site is of no use for another one then.
func (f Fault) Lasting() Fault {
	f.Mend, f.lasts = nil, true
	return f
}

// Scene is a site, with the roles that its members had before a fault.
type Scene struct {
	*Site
	Primary, Synchronous, Replica Member
	Begin                         time.Time

	pause time.Duration // of a part of the site, which the guest does not notice
}

// Result is what a fault has done.
type Result struct {
	Lost  int           // confirmed entries of the guest and writes of the probes
	Pause time.Duration // the longest time without a confirmed entry, from the fault until all is healthy
	// Failover says that another member is the primary afterwards. The old one was last seen out of recovery Deposed after the fault.
	Failover bool
	Deposed  time.Duration
	Took     time.Duration // from the fault until all is healthy, or as healthy as it gets
}

// Try injects a fault, waits until entries are confirmed in spite of it, mends it, and waits until all is healthy. It is an
// error if that does not happen, or if there were two primaries.
func (s *Site) Try(ctx context.Context, f Fault) (r Result, err error) {
	scene := &Scene{Site: s}
	for role, m := range map[databasepb.Role]*Member{
		databasepb.Role_ROLE_PRIMARY: &scene.Primary, databasepb.Role_ROLE_SYNC_REPLICA: &scene.Synchronous, databasepb.Role_ROLE_REPLICA: &scene.Replica,
	} {
		if *m, err = s.With(ctx, role); err != nil {
			return r, err
		}
	}
	s.logf("%s: the primary is on %s, the synchronous replica on %s", f.Name, scene.Primary.Machine.Name, scene.Synchronous.Machine.Name)
	s.guest.Mark()
	scene.Begin = time.Now()
	if err = f.Inject(ctx, scene); err == nil && !f.Outage {
		err = s.guest.Await(ctx, 20, patience/2)
	}
	if f.Mend != nil { // also after an error, for the next fault
		s.logf("mending")
		err = errors.Join(err, f.Mend(ctx, scene))
	}
	s.guest.Through(s.Swarm.Cluster.Nodes...)
	if !f.lasts {
		err = errors.Join(err, s.awaitHealth(ctx))
	}
	if err := errors.Join(err, s.probes.twoPrimaries(scene.Begin)); err != nil {
		return r, err
	}
	if f.KeepsPrimary && s.probes.promotedSince(scene.Begin) {
		return r, errors.New("the primary has lost its role")
	}
	return scene.result(ctx)
}

func (s *Scene) result(ctx context.Context) (r Result, err error) {
	r.Pause, _, _ = s.guest.Result()
	r.Pause, r.Took = max(r.Pause, s.pause), time.Since(s.Begin)
	primary, err := s.With(ctx, databasepb.Role_ROLE_PRIMARY)
	if err != nil {
		return r, err
	}
	if r.Failover = primary.Name != s.Primary.Name; r.Failover {
		r.Deposed = max(0, s.probes.lastAsPrimary(s.Primary.Name, s.Begin).Sub(s.Begin))
	}
	var entries []harness.Entry
	err = until(ctx, func() (err error) {
		entries, err = s.guest.Missing(ctx)
		return err
	})
	if err != nil {
		return r, err
	}
	writes, err := s.probes.missing(ctx, primary)
	if err != nil {
		return r, err
	}
	r.Lost, s.lost = len(entries)+writes-s.lost, len(entries)+writes
	return r, nil
}

func (r Result) String() string {
	text := fmt.Sprintf("%d lost, pause %.1f s, over after %.0f s", r.Lost, r.Pause.Seconds(), r.Took.Seconds())
	if r.Failover {
		text += fmt.Sprintf(", the old primary was out of recovery for %.1f s", r.Deposed.Seconds())
	}
	return text
}

// powerOn switches the machines of members on again.
func (s *Site) powerOn(ctx context.Context, members ...Member) error {
	if err := s.Swarm.PowerOn(ctx, nodes(members)...); err != nil {
		return err
	}
	var failed []error
	for _, m := range members {
		failed = append(failed, s.probes.start(m.Machine))
	}
	return errors.Join(failed...)
}

// logs returns what a container has printed since a time, or why that is not known.
func logs(ctx context.Context, c machines.Container, since time.Time) string {
	cmd := exec.CommandContext(ctx, "docker", "logs", "--timestamps", "--tail=300", "--since="+since.Format(time.RFC3339), c.ID)
	c.Machine.Enter(cmd)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Sprintf("%s%v\n", out, err)
	}
	return string(out)
}
