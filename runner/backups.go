package runner

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/apppb"
	"waypoint/api/volumepb"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
)

// backupStage tells the cluster what the backup blocks of an app say, when the app is deployed.
type backupStage struct{ appPipeline }

func (s backupStage) api() volumepb.VolumeServiceClient {
	return volumepb.NewVolumeServiceClient(s.Conn)
}

// check returns the errors that run would have, before a deployment with this plan begins.
func (s backupStage) check(ctx context.Context, plan *plugin.Plan) error {
	if len(s.app.Backups) == 0 {
		return nil
	}
	_, err := s.api().List(ctx, &volumepb.ListRequest{App: s.ref()})
	if err != nil && !errs.Is(err, errs.Unimplemented) {
		return err
	}
	if err != nil || !s.known.Recorded {
		return errBackupsTooNew()
	}
	for _, b := range s.app.Backups {
		if !slices.ContainsFunc(plan.Volumes, func(v plugin.Volume) bool { return v.Name == b.Volume }) {
			return errs.New(errs.Invalid, "%s: app %s writes to no volume %q: "+
				"name one of \"volumes\" in its use \"docker\" block", b.Position, s.app.Name, b.Volume)
		}
	}
	return nil
}

func errBackupsTooNew() error {
	return errs.New(errs.Unimplemented,
		"backups of volumes need release 0.2 on all servers: see \"waypoint operator upgrade check\"")
}

// run configures the backups. For an app that neither has nor had backups, the job shows no stage.
func (s backupStage) run(ctx context.Context) error {
	isThisApp := func(ref *apppb.Ref) bool { return proto.Equal(ref, s.ref()) }
	hadBackups := slices.ContainsFunc(s.Registration.GetBackedUp(), isThisApp)
	if len(s.app.Backups) == 0 && !hadBackups {
		return nil
	}
	return s.Stage("backups", s.app.Name, func() (string, error) {
		req := &volumepb.ConfigureRequest{App: s.ref(), Fence: s.Fence, Random: rand.Text()}
		var parts []string
		for _, b := range s.app.Backups {
			req.Schedules = append(req.Schedules, &volumepb.Schedule{
				Volume: b.Volume,
				Store:  cmp.Or(s.buckets[b.Volume].Store, b.Store),
				Every:  durationpb.New(b.Every),
				Keep:   durationpb.New(b.Keep),
				Image:  b.Image,
			})
			parts = append(parts, fmt.Sprintf("%s every %s to %s", b.Volume, amount.Span(b.Every), b.Store.Location()))
		}
		if _, err := s.api().Configure(ctx, req); err != nil {
			return "", err
		}
		for _, b := range s.app.Backups {
			if note := s.buckets[b.Volume].Note; note != "" {
				s.Printf("backups of %s: %s\n", b.Volume, note)
			}
		}
		if len(parts) == 0 {
			return "turned off; those that exist can still be restored", nil
		}
		return strings.Join(parts, ", ") + s.advice(ctx), nil
	})
}

// advice prints what the user must do for the backups to be of use. It returns warnings for the stage's message, each
// after a semicolon.
func (s backupStage) advice(ctx context.Context) (warnings string) {
	// An error is ignored, because "waypoint status" shows the problems too.
	answer, _ := s.api().List(ctx, &volumepb.ListRequest{App: s.ref()})
	for _, v := range answer.GetVolumes() {
		name := v.GetVolume().GetName()
		at := slices.IndexFunc(s.app.Backups, func(b projectfile.VolumeBackup) bool { return b.Volume == name })
		if at < 0 {
			continue
		}
		neverBackedUp := v.GetBackups().GetStatus().GetBackedUpAt() == nil
		passwordIsGenerated := s.app.Backups[at].Store.GetPassword() == ""
		if neverBackedUp && passwordIsGenerated {
			s.Printf("keep the output of \"waypoint volume password %s\" outside of the cluster: "+
				"the backups cannot be read without it\n", name)
		}
		if problem := v.GetProblem(); problem != "" && !strings.Contains(warnings, problem) {
			warnings += "; warning: " + problem
		}
	}
	return warnings
}
