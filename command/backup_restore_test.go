package command

import (
	"context"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/checkpointpb"
	"waypoint/api/projectpb"
	"waypoint/command/cli"
	"waypoint/errs"
)

// oldServers have no planner of restores.
type oldServers struct{ cli.Conn }

func (oldServers) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	return errs.New(errs.Unimplemented, "unknown service")
}

func TestRestoreChoosesItsBackupForOldServers(t *testing.T) {
	at := func(second int64) *timestamppb.Timestamp { return &timestamppb.Timestamp{Seconds: second} }
	apps := []*checkpointpb.App{{Name: "web"}}
	saved := []*checkpointpb.Checkpoint{
		{Id: "old", TakenAt: at(10), Apps: apps}, {Id: "new", TakenAt: at(20), Apps: apps}, {Id: "bare", TakenAt: at(30)},
		{Id: "part", TakenAt: at(40), Apps: apps, Partial: true},
	}
	interrupted := &projectpb.Restore{Phase: projectpb.Restore_PHASE_INCOMPLETE, CheckpointId: "old"}
	lossy := &projectpb.Restore{Phase: projectpb.Restore_PHASE_DONE, LostVolumes: []string{"new"}}
	waiting := &projectpb.Restore{Phase: projectpb.Restore_PHASE_INCOMPLETE}
	for name, tt := range map[string]struct {
		run     backupRestore
		saved   []*checkpointpb.Checkpoint
		earlier *projectpb.Restore
		want    string
	}{
		"the newest with apps":         {saved: saved, want: "new"},
		"only data":                    {saved: saved[2:], want: "bare"},
		"by ID":                        {run: backupRestore{id: "bare"}, saved: saved, earlier: interrupted, want: "bare"},
		"only a partial one":           {saved: saved[3:], want: "error"},
		"a partial one by ID":          {run: backupRestore{id: "part"}, saved: saved, want: "part"},
		"by time":                      {run: backupRestore{until: at(19)}, saved: saved, want: "old"},
		"the interrupted one":          {saved: saved, earlier: interrupted, want: "old"},
		"an unknown ID":                {run: backupRestore{id: "other"}, saved: saved, want: "error"},
		"too early, which is not none": {run: backupRestore{until: at(9), startEmpty: true}, saved: saved, earlier: waiting, want: "error"},
		"only the word for lost data":  {run: backupRestore{startEmpty: true}, saved: saved, earlier: lossy},
		"a backup despite lost data":   {saved: saved, earlier: lossy, want: "new"},
		"none":                         {earlier: waiting, want: "error"},
		"none, on the user's word":     {run: backupRestore{startEmpty: true}, earlier: waiting},
	} {
		choice := backupChoice{backupRestore: &tt.run, source: &cli.Selection{}, saved: tt.saved, earlier: tt.earlier}
		c, _, err := choice.find(t.Context(), &cli.Env{Now: time.Now}, oldServers{})
		got := c.GetId()
		if err != nil {
			got = "error"
		}
		if got != tt.want {
			t.Errorf("%s: got %q (%v), want %q", name, got, err, tt.want)
		}
	}
}
