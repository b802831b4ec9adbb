package runner_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/internal/git/gittest"
	"waypoint/test/must"
)

func TestBuildRecordsItsCommit(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	b.project(noopApp)
	b.start(nil)
	build := func() *deploymentpb.Source {
		t.Helper()
		b.ended(b.submit(b.spec(jobpb.Operation_OPERATION_BUILD)), jobpb.State_STATE_SUCCEEDED)
		return b.Store.Read().Builds(webRef(), 1)[0].GetSource()
	}
	git := func(args ...string) string {
		t.Helper()
		cmd := exec.Command("git", args...)
		cmd.Dir = b.dir
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("git %v: %v\n%s", args, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	if source := build(); source != nil {
		t.Errorf("without a repository: %v", source)
	}
	git("init", "-q")
	if source := build(); source != nil {
		t.Errorf("without a commit: %v", source)
	}
	git("add", ".")
	git("-c", "user.name=a", "-c", "user.email=a@example.com", "commit", "-q", "-m", "first")
	commit := git("rev-parse", "HEAD")
	if source := build(); source.GetCommit() != commit || source.GetModified() || source.GetAuthor() == "" || source.GetSubject() != "first" {
		t.Errorf("source is %v, want %s", source, commit)
	}
	git("tag", "v1")
	must.NoError(t, os.WriteFile(filepath.Join(b.dir, "new"), nil, 0o600))
	if source := build(); source.GetCommit() != commit || !source.GetModified() || source.GetRef() != "v1" {
		t.Errorf("source is %v, want a modified %s with its tag", source, commit)
	}
	must.NoError(t, os.WriteFile(filepath.Join(b.dir, ".gitattributes"), []byte("new filter=lfs"), 0o600))
	must.NoError(t, os.WriteFile(filepath.Join(b.dir, "new"), []byte(gittest.Pointer), 0o600))
	git("add", ".")
	if job := b.ended(b.submit(b.spec(jobpb.Operation_OPERATION_UP)), jobpb.State_STATE_FAILED); !strings.Contains(job.GetError(), "git lfs pull") {
		t.Errorf("with a pointer of Git LFS: %s", job.GetError())
	}
}
