package databases

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"waypoint/api/databasepb"
	"waypoint/api/execpb"
	"waypoint/client/exec"
	"waypoint/database"
	"waypoint/errs"
	"waypoint/internal/shorten"
	"waypoint/runner/databases/containers"
)

const (
	pollEvery = 500 * time.Millisecond
	// stallLimit is how long a wait may last while no member changes or copies data. It is long because a machine may
	// have to pull the image.
	stallLimit = 5 * time.Minute
	// staleLimit is how long the status may still show what a member's previous container has reported.
	staleLimit = 25 * time.Second
	// lastMemberLimit is how long apps wait for the last member of a database that can serve without it.
	lastMemberLimit = time.Minute
)

// errExited means that a command has run, and failed.
var errExited = errors.New("exited")

// await polls the status until done accepts it, and prints how the started members change. It fails if a started member
// ends, or if nothing happens for stallLimit. The goal completes the message "waited until ...".
func (t *target) await(
	ctx context.Context, goal string, started []string, done func(*databasepb.Status) bool,
) (*databasepb.Status, error) {
	tick := time.NewTicker(pollEvery)
	defer tick.Stop()
	begin := time.Now()
	progressAt := begin
	shown := map[string]string{} // the last state that was printed, by member
	meters := make([]copyMeter, len(started))
	for {
		status, err := t.Find(ctx, t.db.Name())
		if err != nil {
			return nil, err
		}
		for i, name := range started {
			m := status.Member(name)
			if t.showNews(name, m, shown) || t.isWorking(ctx, m, &meters[i]) {
				progressAt = time.Now()
			}
		}
		if done(status) {
			return status, nil
		}
		stalled := time.Since(progressAt) > stallLimit
		failed := slices.IndexFunc(started, func(name string) bool {
			isOwnReport := shown[name] != "" || time.Since(begin) > staleLimit
			return status.Member(name).GetFailed() && isOwnReport
		})
		if err := t.checkStarted(ctx, started, stalled || failed >= 0); err != nil {
			return nil, err
		}
		if failed >= 0 {
			return nil, errs.New(errs.Conflict,
				`%s does not start: if its parameters are the reason, correct them and run "waypoint up" again`,
				started[failed])
		}
		if time.Since(progressAt) > staleLimit {
			if err := t.checkMachines(ctx, status, started); err != nil {
				return nil, err
			}
		}
		if stalled {
			return nil, errs.New(errs.Deadline, "waited %s until %s: %s; "+
				"check that containers reach the HTTPS port of the servers and, in a swarm, each other",
				stallLimit, goal, status.GetSummary())
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil, errs.New(errs.Canceled, "wait until %s: %w", goal, context.Cause(ctx))
		}
	}
}

// showNews prints the state of a member if it is news, and reports whether it is.
func (t *target) showNews(name string, m *databasepb.MemberStatus, shown map[string]string) bool {
	text := cmp.Or(m.GetRole().Text(), m.GetState())
	isNews := text != shown[name] && (m.GetBusy() || hasRole(m))
	if isNews {
		t.printf("%s: %s", name, text)
		shown[name] = text
	}
	return isNews
}

// isWorking reports whether a member makes progress although its state stays the same.
func (t *target) isWorking(ctx context.Context, m *databasepb.MemberStatus, meter *copyMeter) bool {
	if m.GetState() == database.StateCopying {
		return meter.hasAdvanced(time.Now(), func() string { return t.measureData(ctx, m) })
	}
	// A member that replays an archive reports only that it waits, so being connected must count as progress.
	restoring := t.db.GetState() == databasepb.State_STATE_CREATING && t.db.GetSpec().GetOrigin() != nil
	return m.GetBusy() || restoring && m.GetInstanceId() != ""
}

// hasRole reports whether a member serves as the primary or as a replica.
func hasRole(m *databasepb.MemberStatus) bool { return m.GetRole() != databasepb.Role_ROLE_UNSPECIFIED }

// startWait decides how long a job waits for the members that it has started. Apps need not stay down for a last
// replica that is slow or cut off.
type startWait struct {
	before   *databasepb.Status // from before the start
	names    []string
	appsWait bool

	servesSince time.Time // zero unless there are a primary and a replica
}

// late returns the started members that do not serve yet.
func (w *startWait) late(s *databasepb.Status) []string {
	return slices.DeleteFunc(slices.Clone(w.names), func(name string) bool {
		m := s.Member(name)
		isNewInstance := m.GetInstanceId() != "" && m.GetInstanceId() != w.before.Member(name).GetInstanceId()
		return hasRole(m) && isNewInstance
	})
}

// isOver takes each new status, and reports whether the job goes on.
func (w *startWait) isOver(s *databasepb.Status, now time.Time) bool {
	late := w.late(s)
	if len(late) == 0 {
		return true
	}
	isLate := func(m *databasepb.MemberStatus) bool { return slices.Contains(late, m.GetMember().GetName()) }
	others := slices.DeleteFunc(serving(s), isLate)
	if len(others) < 2 || others[0].GetRole() != databasepb.Role_ROLE_PRIMARY {
		w.servesSince = time.Time{}
		return false
	}
	w.servesSince = cmp.Or(w.servesSince, now)
	return w.appsWait && now.Sub(w.servesSince) >= lastMemberLimit
}

// awaitHealthy waits until all members serve, and a replica could take over.
func (t *target) awaitHealthy(ctx context.Context) (*databasepb.Status, error) {
	return t.await(ctx, "all members are in sync", nil, (*databasepb.Status).GetHealthy)
}

// awaitConfirmed returns the status as soon as each member is known to run or to be down. A member that is only moving
// to another server must not be taken for down. After staleLimit, it stops waiting for a member that still reports but
// has not connected.
func (t *target) awaitConfirmed(ctx context.Context) (*databasepb.Status, error) {
	if t.db.GetRename().GetPending() { // apps are waiting, and this job may have just stopped all members
		return t.Find(ctx, t.db.Name())
	}
	begin := time.Now()
	return t.await(ctx, "its members are connected", nil, func(s *databasepb.Status) bool {
		unconfirmed := slices.ContainsFunc(s.GetMembers(), (*databasepb.MemberStatus).GetUnconfirmed)
		return !unconfirmed || time.Since(begin) > staleLimit
	})
}

// checkStarted returns an error if a member has ended, and prints that member's last lines. With showAll it prints the
// last lines of all named members.
func (t *target) checkStarted(ctx context.Context, names []string, showAll bool) error {
	for _, name := range names {
		reason, output, err := t.containers().Failure(ctx, name, showAll)
		if errs.Is(err, errs.Unavailable) {
			continue // the swarm elects a leader
		}
		if err != nil {
			return err
		}
		lines := linesForUsers(output)
		for _, line := range lines {
			t.printf("%s | %s", name, line)
		}
		if reason != "" {
			return errs.New(errs.Conflict, "%s has failed: %s%s", name, reason, quoteLast(lines))
		}
	}
	return nil
}

// exec runs an action of the members' script on the primary.
func (t *target) exec(
	ctx context.Context, status *databasepb.Status, input io.Reader, action string, args ...string,
) error {
	id := status.With(databasepb.Role_ROLE_PRIMARY).GetInstanceId()
	if id == "" {
		return errs.New(errs.Unavailable, "%s", status.GetSummary())
	}
	var complaint shorten.Tail
	err := t.execIn(ctx, id, database.Command(action, args...), input, t.Output, io.MultiWriter(t.Output, &complaint))
	if errors.Is(err, errExited) {
		return complaint.Explain(err)
	}
	return err
}

// execIn runs a command in the member with an instance ID.
func (t *target) execIn(
	ctx context.Context, id string, argv []string, input io.Reader, stdout, stderr io.Writer,
) error {
	code, err := exec.Run(ctx, execpb.NewExecClient(t.Conn), exec.Config{
		Open: &execpb.Open{
			App:        t.db.GetApp(),
			InstanceId: id,
			Argv:       argv,
			Stdin:      input != nil,
			JobId:      t.Fence.GetJobId(),
			JobAttempt: t.Fence.GetAttempt(),
		},
		Stdin:  input,
		Stdout: stdout,
		Stderr: stderr,
	})
	if err == nil && code != 0 {
		err = fmt.Errorf("%w with code %d", errExited, code)
	}
	return err
}

// ask is exec for any database of the workspace. It returns what the action prints, instead of showing it to users.
func (j *Job) ask(
	ctx context.Context, status *databasepb.Status, input io.Reader, action string, args ...string,
) (string, error) {
	var output strings.Builder
	quiet := *j
	quiet.Output = &output
	other := &target{Job: &quiet, db: status.GetDatabase()}
	err := other.exec(ctx, status, input, action, args...)
	return strings.TrimSpace(output.String()), err
}

// demand is ask for an action that prints only why it fails.
func (j *Job) demand(ctx context.Context, status *databasepb.Status, action string, args ...string) error {
	said, err := j.ask(ctx, status, nil, action, args...)
	if errors.Is(err, errExited) && said != "" {
		return errs.New(errs.Conflict, "%s", shorten.Line(said, maxComplaint))
	}
	return err
}

// checkMachines returns an error if the machine of a member that is to start has gone down.
func (t *target) checkMachines(ctx context.Context, status *databasepb.Status, started []string) error {
	for _, name := range started {
		m := status.Member(name)
		if m.GetInstanceId() != "" {
			continue
		}
		down := containers.Machine{ID: m.GetMember().GetMachine(), Host: m.GetMember().GetHost()}
		if pool, err := containers.FindPool(ctx); err == nil && slices.Contains(pool.Machines, down) {
			return errs.New(errs.Unavailable, "%s cannot start, because %s is down: try again", name, down.Host)
		}
	}
	return nil
}
