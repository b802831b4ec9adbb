package deployment

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/internal/cron"
	"waypoint/rpc/names"
)

// checkSchedules refuses schedules that servers cannot run.
func checkSchedules(req *deploymentpb.CreateDeploymentRequest) error {
	specs := req.GetSchedules()
	if len(specs) > 0 && !req.GetEntrypoint() {
		return errs.New(errs.Invalid,
			"app %s runs without the entrypoint, which starts scheduled commands: "+
				"remove its schedule blocks, or use the entrypoint",
			req.GetApp().GetApp())
	}
	outOfRange := func(d *durationpb.Duration) bool {
		return d.AsDuration() < time.Second || d.AsDuration() > deploymentpb.MaxScheduleTime
	}
	for i, spec := range specs {
		name := spec.GetName()
		if err := names.Check("schedule", name); err != nil {
			return err
		}
		if _, err := cron.Parse(spec.GetCron(), spec.GetTimeZone()); err != nil {
			return errs.New(errs.Invalid, "schedule %s: %w", name, err)
		}
		sameName := func(other *deploymentpb.ScheduleSpec) bool { return other.GetName() == name }
		overlap := spec.GetOverlap()
		switch {
		case slices.ContainsFunc(specs[:i], sameName):
			return errs.New(errs.Invalid, "two schedules are named %s", name)
		case len(spec.GetCommand()) == 0 || spec.CommandSize() > deploymentpb.MaxScheduleCommand:
			return errs.New(errs.Invalid,
				"schedule %s needs a command of at most %d bytes", name, deploymentpb.MaxScheduleCommand)
		case overlap < deploymentpb.Overlap_OVERLAP_SKIP || overlap > deploymentpb.Overlap_OVERLAP_ALLOW:
			return errs.New(errs.Invalid, "schedule %s needs an overlap policy: skip, queue or allow", name)
		case outOfRange(spec.GetTimeout()) || outOfRange(spec.GetStartWithin()):
			return errs.New(errs.Invalid,
				"timeout and start_within of schedule %s must be from a second to a week", name)
		}
	}
	return nil
}
