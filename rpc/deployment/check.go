package deployment

import (
	"context"
	"fmt"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/policypb"
	"waypoint/errs"
	"waypoint/rpc/call"
	"waypoint/rpc/names"
)

const (
	maxError   = 4 << 10 // bytes of an error; longer errors are truncated, since a failure must be recorded
	maxCommand = 4 << 10 // bytes of the command of a health check
)

// checkCreate checks the fields that all create requests have in common.
func checkCreate(ctx context.Context, app *apppb.Ref, fence *deploymentpb.Fence, plugin string) (*apppb.Ref, error) {
	ref, err := names.Ref(app)
	if err != nil {
		return nil, err
	}
	if err := names.Check("plugin", plugin); err != nil {
		return nil, err
	}
	return ref, checkFence(ctx, fence)
}

// checkFinish checks the fields that all finish requests have in common.
func checkFinish(ctx context.Context, what, id string, fence *deploymentpb.Fence) error {
	if id == "" {
		return errs.New(errs.Invalid, "the request names no %s: give its id", what)
	}
	return checkFence(ctx, fence)
}

// checkFence refuses an incomplete fence. A job must send its fence with every record. A
// user may send none, to record a manual operation.
func checkFence(ctx context.Context, fence *deploymentpb.Fence) error {
	if fence == nil {
		if call.From(ctx).Caller == policypb.Caller_CALLER_JOB {
			return errs.New(errs.Invalid, "the record names no job: send the job's id and attempt with it")
		}
		return nil
	}
	if fence.GetJobId() == "" || fence.GetAttempt() == 0 {
		return errs.New(errs.Invalid,
			"the record names job %q, attempt %d: send both, or neither",
			names.Short(fence.GetJobId()), fence.GetAttempt())
	}
	return nil
}

// checkImage refuses names and digests that people could not read.
func checkImage(image *deploymentpb.Image) error {
	if err := names.Text("the image's name", image.GetName()); err != nil {
		return err
	}
	return names.Text("the image's digest", image.GetDigest())
}

// checkService refuses what nodes cannot check or route. Durations that are not set have
// defaults.
func checkService(s *deploymentpb.Service) error {
	health := s.GetHealth()
	kinds := 0
	for _, set := range []bool{health.GetHttp() != "", health.GetTcp(), len(health.GetCommand()) > 0} {
		if set {
			kinds++
		}
	}
	commandSize := 0
	for _, arg := range health.GetCommand() {
		commandSize += len(arg) + 1
	}
	switch {
	case s.GetPort() > 65535:
		return errs.New(errs.Invalid, "%d is not a port", s.GetPort())
	case health != nil && kinds != 1:
		return errs.New(errs.Invalid, "a health check needs exactly one of http, tcp and command")
	case s.GetWorker() && (health.GetTcp() || health.GetHttp() != ""):
		return errs.New(errs.Invalid, "an app without a URL has no port to check: use a command")
	case !deploymentpb.ValidHost(health.GetHost()):
		return errs.New(errs.Invalid, "the host of the health check is not a name or an address")
	case commandSize > maxCommand:
		return errs.New(errs.Exhausted,
			"the command of the health check has %d bytes and may have at most %d", commandSize, maxCommand)
	}
	return nil
}

// addLifecycle gives a new deployment the lifetime and the backends of its request.
func addLifecycle(d *deploymentpb.Deployment, req *deploymentpb.CreateDeploymentRequest) error {
	d.Lifetime = req.GetLifetime()
	if _, known := deploymentpb.Lifetime_name[int32(d.GetLifetime())]; !known {
		return errs.New(errs.Unimplemented, "this server does not know the lifetime %s: upgrade it", d.GetLifetime())
	}
	for _, app := range req.GetRestartWith() {
		if err := names.Check("app", app); err != nil {
			return err
		}
		if app == d.GetApp().GetApp() {
			return errs.New(errs.Invalid, "app %s cannot restart with itself", app)
		}
		d.Backends = append(d.Backends, &deploymentpb.Backend{App: app})
	}
	return nil
}

// refText formats a reference for messages.
func refText(ref *apppb.Ref) string {
	return fmt.Sprintf("%s/%s in workspace %s", ref.GetProject(), ref.GetApp(), ref.GetWorkspace())
}
