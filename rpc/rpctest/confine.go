package rpctest

import (
	"waypoint/api/commandpb"
	"waypoint/api/previewpb"
	"waypoint/internal/ids"
)

// EmptyPreview turns a project's previews on, and opens one without data. It is prepared unless there is a command.
func (f *Fixture) EmptyPreview(project string, number uint64, prepare ...string) {
	f.t.Helper()
	f.Do(&commandpb.Command_PreviewConfigure{PreviewConfigure: &commandpb.PreviewConfigure{
		Project:  project,
		Settings: &previewpb.Settings{Limit: 5, Prepare: prepare},
	}})
	f.Do(&commandpb.Command_PreviewOpen{PreviewOpen: &commandpb.PreviewOpen{
		Project:     project,
		PullRequest: &previewpb.PullRequest{Number: number},
		JobId:       ids.New(),
	}})
}
