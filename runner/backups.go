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
	return volumepb.NewVolumeServiceClient(s.config.Client.Conn())
}

// check finds what would make run fail, before a deployment with this plan begins.
func (s backupStage) check(ctx context.Context, plan *plugin.Plan) error {
	if len(s.app.Backups) == 0 {
		return nil
	}
	_, err := s.api().List(ctx, &volumepb.ListRequest{App: s.ref()})
	if errs.Is(err, errs.Unimplemented) || err == nil && !s.known.Recorded {
		return errBackupsTooNew()
	}
	if err != nil {
		return err
	}
	for _, b := range s.app.Backups {
		if !slices.ContainsFunc(plan.Volumes, func(v plugin.Volume) bool { return v.Name == b.Volume }) {
			return errs.New(errs.Invalid, "%s: app %s writes to no volume %q: name one of \"volumes\" in its use \"docker\" block", b.Position, s.app.Name, b.Volume)
		}
	}
	return nil
}

func errBackupsTooNew() error {
	return errs.New(errs.Unimplemented, "backups of volumes need release 0.2 on all servers: see \"waypoint operator upgrade check\"")
}

// run has no stage for an app that neither has nor had backups.
func (s backupStage) run(ctx context.Context) error {
	if len(s.app.Backups) == 0 && !slices.ContainsFunc(s.attempt.registration.GetBackedUp(), func(ref *apppb.Ref) bool { return proto.Equal(ref, s.ref()) }) {
		return nil
	}
	return s.stage("backups", s.app.Name, func() (string, error) {
		req := &volumepb.ConfigureRequest{App: s.ref(), Fence: s.fence, Random: rand.Text()}
		var parts []string
		for _, b := range s.app.Backups {
			req.Schedules = append(req.Schedules, &volumepb.Schedule{
				Volume: b.Volume, Store: cmp.Or(s.buckets[b.Volume].Store, b.Store), Every: durationpb.New(b.Every), Keep: durationpb.New(b.Keep), Image: b.Image,
			})
			parts = append(parts, fmt.Sprintf("%s every %s to %s", b.Volume, amount.Span(b.Every), b.Store.Location()))
		}
		if _, err := s.api().Configure(ctx, req); err != nil {
			return "", err
		}
		for _, b := range s.app.Backups {
			if note := s.buckets[b.Volume].Note; note != "" {
				s.printf("backups of %s: %s\n", b.Volume, note)
			}
		}
		if len(parts) == 0 {
			return "turned off; those that exist can still be restored", nil
		}
		return strings.Join(parts, ", ") + s.advice(ctx), nil
	})
}

// advice says what the user must do for the backups to be of use. It returns warnings, each after a semicolon.
func (s backupStage) advice(ctx context.Context) (text string) {
	answer, _ := s.api().List(ctx, &volumepb.ListRequest{App: s.ref()}) // "waypoint status" says it too
	for _, v := range answer.GetVolumes() {
		at := slices.IndexFunc(s.app.Backups, func(b projectfile.VolumeBackup) bool { return b.Volume == v.GetVolume().GetName() })
		if at < 0 {
			continue
		}
		if v.GetBackups().GetStatus().GetBackedUpAt() == nil && s.app.Backups[at].Store.GetPassword() == "" {
			s.printf("keep the output of \"waypoint volume password %s\" outside of the cluster: the backups cannot be read without it\n", v.GetVolume().GetName())
		}
		if problem := v.GetProblem(); problem != "" && !strings.Contains(text, problem) {
			text += "; warning: " + problem
		}
	}
	return text
}
