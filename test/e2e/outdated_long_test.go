//go:build faults

package e2e

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/must"
)

func TestUpdateMovesImagesWithoutTheProjectsFiles(t *testing.T) {
	for _, builder := range []string{"docker-ref", "docker-pull"} {
		t.Run(builder, func(t *testing.T) {
			u := newFollower(t, "moves-"+builder, builder)
			u.publish("2")
			u.sees(true, "migrated to 2", "update", "-rehearse")
			u.runs("1")
			dir := u.cluster.WorkDir
			u.cluster.WorkDir = t.TempDir()
			if out := u.sees(true, "migrated to 2", "update", "-project="+u.project); strings.Contains(out, "deploy own") {
				t.Error("an app was deployed whose image has not moved")
			}
			u.sees(true, "up to date", "outdated", "-cached")
			u.cluster.WorkDir = dir
			u.runs("2")
			u.publish("3")
			u.sees(true, "task of 3", "update")
			u.runs("3")
		})
	}
}

// inWindow opens a weekly window, and checks the output of its job.
func (u *tagUser) inWindow(minAge, want string) {
	u.Helper()
	newestJob := func() string {
		out, err := u.cluster.Command(u.Context(), "job", "list", "-json").Output()
		must.NoError(u, err)
		var list struct{ Jobs []struct{ ID string } }
		must.NoError(u, json.Unmarshal(out, &list))
		return list.Jobs[0].ID
	}
	before := newestJob()
	u.sees(true, "", "update", "-weekly="+time.Now().UTC().Add(70*time.Second).Format("Mon 15:04"), "-min-age="+minAge)
	polls := time.Tick(2 * time.Second)
	wait.For(u, 3*time.Minute, "the weekly update", func() bool {
		<-polls
		return newestJob() != before
	})
	u.sees(true, want, "job", "watch", newestJob())
}

func TestWeeklyUpdateWaitsForABuildAndRespectsARollback(t *testing.T) {
	u := newFollower(t, "weekly", "docker-ref")
	u.startAgent()
	u.publish("2")
	u.inWindow("1d", "must be for 1d")
	u.inWindow("5s", "migrated to 2")
	u.sees(true, "", "rollback", "-app=store")
	u.inWindow("5s", "was rolled back")
	u.runs("1")
}
