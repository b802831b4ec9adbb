package agent

import (
	"path/filepath"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/jobpb"
	"waypoint/fsm/state"
	uploads "waypoint/internal/upload/store"
)

// openUploads opens the folders that users have sent to this node.
func openUploads(dataDir string, store *state.Store, logger hclog.Logger) (*uploads.Store, error) {
	active := state.JobFilter{States: []jobpb.State{jobpb.State_STATE_QUEUED, jobpb.State_STATE_RUNNING}}
	return uploads.Open(uploads.Config{
		Dir:    filepath.Join(dataDir, "uploads"),
		Logger: logger.Named("upload"),
		InUse: func(id string) bool {
			for _, job := range store.Read().Jobs(active) {
				if job.GetSpec().GetUploadId() == id {
					return true
				}
			}
			return false
		},
	})
}
