package procedure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/api/versionpb"
	"waypoint/errs"
	"waypoint/internal/pace"
	"waypoint/machine/admin/lifecycle"
	"waypoint/machine/admin/setup"
)

// This file finds out whether new programs have made anything worse. Only what has worked just before counts, and
// only if it keeps failing.

const (
	// calmTime is how long an upgraded machine must be in service with nothing wrong.
	calmTime = 15 * time.Second
	// retryTime is how long a visit, a job or a trial is repeated before its failure counts.
	retryTime = 15 * time.Second
	// retryPause is the time between two such attempts.
	retryPause = 3 * time.Second
	// jobLimit is how long an idle runner may take for a job that has nothing to do.
	jobLimit = time.Minute
)

// baseline is what has worked before a machine's upgrade.
type baseline struct {
	session *Session
	step    lifecycle.Upgrade
	target  *versionpb.Build

	cluster  *lifecycle.Cluster // with apps and problems
	sites    []site             // those that the machine's server has served
	runsJobs bool
	trial    *machinepb.TrialResult // nil if the machines could not be tried
}

// observe notes what works now. It leaves jobs to the caller, because a runner is only sure to be idle once it is drained.
func observe(ctx context.Context, s *Session, step lifecycle.Upgrade, target *versionpb.Build) (*baseline, error) {
	s.Progress(step.Machine.GetName(), "noting what works now")
	b := &baseline{session: s, step: step, target: target, runsJobs: step.Unfinished}

	// The trial goes first, because it takes longest, and apps may change meanwhile.
	b.trial, _ = b.try(ctx) // Old servers have none.
	var err error
	if b.cluster, err = s.readHealth(ctx); err != nil {
		return nil, err
	}

	all := sitesOf(b.cluster, step.Server.GetNode())
	b.sites = b.findServed(ctx, all)
	if len(all) > 0 && len(b.sites) == 0 {
		s.Progress(step.Machine.GetName(), "no site answers this computer there, so only the cluster's status will show their faults")
	}
	return b, nil
}

// readHealth is readMachines with the apps and the problems.
func (s *Session) readHealth(ctx context.Context) (*lifecycle.Cluster, error) {
	c, err := s.readMachines(ctx)
	if err != nil {
		return nil, err
	}

	request := &deploymentpb.StatusRequest{Problems: true}
	for {
		page, err := deploymentpb.NewDeploymentServiceClient(s.Cluster).Status(ctx, request)
		if err != nil {
			return nil, fmt.Errorf("list the apps: %w", err)
		}
		c.Apps = append(c.Apps, page.GetApps()...)
		c.Problems = append(c.Problems, page.GetProblems()...)
		if page.GetNextPageToken() == "" {
			return c, nil
		}
		request.PageToken = page.GetNextPageToken()
	}
}

// checkDrained tries the machine's server and runner before anybody else does.
func (b *baseline) checkDrained(ctx context.Context) error {
	b.session.Progress(b.step.Machine.GetName(), "trying its sites and a job")
	if err := insist(ctx, func() error { return b.visitAgain(ctx) }); err != nil {
		return err
	}

	if !b.runsJobs {
		return nil
	}
	return insist(ctx, func() error { return b.tryJob(ctx) })
}

// checkInService watches the cluster while the machine does its share. Started is the cluster just after its restart.
func (b *baseline) checkInService(ctx context.Context, started *lifecycle.Cluster) error {
	b.session.Progress(b.step.Machine.GetName(), "watching whether anything has got worse")
	began := time.Now()

	// The calm time passes during the trial.
	if err := insist(ctx, func() error { return b.tryAgain(ctx, started) }); err != nil {
		return err
	}

	calmSince := began
	for range pace.Attempts(ctx, clusterPoll) {
		now, err := b.session.readHealth(ctx)
		if err == nil {
			if err := b.checkCrashes(started, now); err != nil {
				return err
			}
			err = b.compare(now)
		}

		switch {
		case ctx.Err() != nil:
		case err != nil && time.Since(began) > healthLimit:
			return harmError{fmt.Errorf("after %s, %w", healthLimit, err)}
		case err != nil:
			calmSince = time.Now()
		case time.Since(calmSince) >= calmTime:
			return insist(ctx, func() error { return b.visitAgain(ctx) })
		}
	}
	return ctx.Err()
}

// checkCrashes returns a harmError if a server with the new programs has started again.
func (b *baseline) checkCrashes(started, now *lifecycle.Cluster) error {
	if server := lifecycle.Crashed(started, now, b.target); server != "" {
		return harmError{fmt.Errorf(`server %s has stopped and started again: see "journalctl -u waypoint-server" there`, server)}
	}
	return nil
}

// compare returns what is worse in a cluster than it was before.
func (b *baseline) compare(now *lifecycle.Cluster) error {
	if text := cmp.Or(b.step.Unhealthy(now, b.target), lifecycle.Worse(b.cluster, now)); text != "" {
		return errors.New(text)
	}
	return nil
}

// insist repeats a check until it passes. If it has failed at least twice and for retryTime, the error is a harmError.
func insist(ctx context.Context, check func() error) error {
	var firstFailure time.Time
	for range pace.Attempts(ctx, retryPause) {
		err := check()
		_, isCertain := errors.AsType[harmError](err)
		switch {
		case err == nil || isCertain:
			return err
		case firstFailure.IsZero():
			firstFailure = time.Now()
		case time.Since(firstFailure) >= retryTime:
			return harmError{err}
		}
	}
	return ctx.Err()
}

// tryJob lets the machine's runner run a job. It returns nil if the runner has no job that is harmless.
func (b *baseline) tryJob(ctx context.Context) error {
	c, err := b.session.readMachines(ctx)
	if err != nil {
		return err
	}
	runner := c.Runner(b.step.Machine.GetName())
	if runner.GetSwarmRole() < runnerpb.SwarmRole_SWARM_ROLE_WORKER {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, jobLimit)
	defer cancel()
	if err := setup.RunSwarmJob(ctx, b.session.Cluster, runner); err != nil {
		return fmt.Errorf("its runner does not get through a job: %w", err)
	}
	return nil
}

// try has the machines copy a write, build an image and run containers.
func (b *baseline) try(ctx context.Context) (*machinepb.TrialResult, error) {
	ctx, cancel := context.WithTimeout(ctx, moveLimit)
	defer cancel()
	return setup.Try(ctx, b.session.Cluster, func(_, _ string) {})
}

// tryAgain returns the first failure of a trial that the trial before the upgrade did not have.
func (b *baseline) tryAgain(ctx context.Context, started *lifecycle.Cluster) error {
	if b.trial == nil {
		return nil
	}
	result, err := b.try(ctx)

	// A crash ends a trial, and is the better explanation.
	if now, readErr := b.session.readMachines(ctx); readErr == nil {
		err = cmp.Or(b.checkCrashes(started, now), err)
	}
	if err != nil {
		return err
	}

	for _, f := range result.GetFailures() {
		isSame := func(old *machinepb.TrialFinding) bool {
			return old.GetMachine() == f.GetMachine() && old.GetStep() == f.GetStep()
		}
		if !slices.ContainsFunc(b.trial.GetFailures(), isSame) {
			return errs.New(errs.Conflict, "machine %s fails a trial that it has passed before: %s", f.GetMachine(), f.GetText())
		}
	}
	return nil
}
