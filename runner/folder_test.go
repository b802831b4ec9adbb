package runner_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/uploadpb"
	"waypoint/internal/upload"
	"waypoint/internal/upload/folder"
	"waypoint/test/must"
)

// send sends the project's folder to the first node and returns its ID.
func (b *fixture) send() string {
	b.Helper()
	from, err := folder.Read(b.T.Context(), b.dir)
	must.NoError(b, err)
	defer from.Close()
	client := uploadpb.NewUploadServiceClient(b.nodes[0].server.Dial(b.User))
	id, err := upload.Put(b.T.Context(), client, upload.Folder{Files: from.Files, Open: from.Open})
	must.NoError(b, err)
	return id
}

// tempDirs returns the directory with the folders of jobs.
func tempDirs() string { return filepath.Join(os.Getenv("XDG_STATE_HOME"), "waypoint", "tmp") }

func TestSentFolderIsBuiltAndRemoved(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	b := newFixture(t, 15*time.Second, 1)
	b.project(`
  build {
    use "exec" {
      command = ["sh", "-c", "mkdir -p out/sub; cat text >out/sub/made; chmod 0500 out/sub; pwd"]
      output  = "out/sub/made"
    }
  }
  deploy {
    use "noop" {}
  }
`)
	must.NoError(t, os.WriteFile(filepath.Join(b.dir, "text"), []byte("sent"), 0o600))
	spec := b.spec(jobpb.Operation_OPERATION_UP)
	spec.Folder, spec.UploadId = "", b.send()
	spec.Source = &deploymentpb.Source{Commit: strings.Repeat("a", 40), Modified: true}
	must.NoError(t, os.RemoveAll(b.dir)) // it is another machine's
	left := filepath.Join(tempDirs(), "job-left")
	must.NoError(t, os.MkdirAll(left, 0o700))
	yesterday := time.Now().Add(-24 * time.Hour)
	must.NoError(t, os.Chtimes(left, yesterday, yesterday))
	b.start(nil)
	id := b.submit(spec)
	b.ended(id, jobpb.State_STATE_SUCCEEDED)
	if got := b.Store.Read().Builds(webRef(), 1)[0].GetSource(); got.GetCommit() != spec.GetSource().GetCommit() || !got.GetModified() {
		t.Errorf("the build's source is %v", got)
	}
	artifact := b.Store.Read().LatestArtifact(webRef())
	var values map[string]string
	must.NoError(t, json.Unmarshal(artifact.GetData(), &values))
	if text, err := os.ReadFile(values["path"]); string(text) != "sent" || artifact.GetDescription() != "out/sub/made" {
		t.Errorf("after the job, the artifact %v has %q, %v", artifact, text, err)
	}
	if entries, err := os.ReadDir(tempDirs()); err != nil || len(entries) > 0 {
		t.Errorf("left in the folder for temporary files: %v, %v", entries, err)
	}
}

func TestLostUploadFailsTheJob(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	b := newFixture(t, 15*time.Second, 1)
	b.project(noopApp)
	b.start(nil)
	spec := b.spec(jobpb.Operation_OPERATION_UP)
	spec.Folder, spec.UploadId = "", strings.Repeat("0", 64)
	if job := b.ended(b.submit(spec), jobpb.State_STATE_FAILED); !strings.Contains(job.GetError(), "run the command again") {
		t.Errorf("the error is %s", job.GetError())
	}
	if entries, err := os.ReadDir(tempDirs()); err != nil || len(entries) > 0 {
		t.Errorf("left in the folder for temporary files: %v, %v", entries, err)
	}
}
