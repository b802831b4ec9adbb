package command

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/api/projectpb"
	"waypoint/command/cli"
	"waypoint/test/must"
)

func TestInitMakesVolumesOnlyOfChosenDirectories(t *testing.T) {
	for _, test := range []struct {
		flag, answers string
		want          int
	}{{"-name=shop", "", 0}, {"-volumes", "", 2}, {"-name=shop", "\ny\n", 1}, {"-volumes=false", "y\ny\n", 0}} {
		w := newTestEnv(t)
		w.Cluster.Answer(projects+"ApplyProject", &projectpb.ApplyProjectResponse{Project: &projectpb.Project{Name: "shop"}})
		w.WriteFile("compose.yaml", `name: shop
services:
  web: { image: x, volumes: ["/srv/music:/music", "/srv/my photos:/photos"] }
  tuner: { image: x, privileged: true, volumes: ["/srv/tv:/tv"] }
`)
		w.Stdin = strings.NewReader(test.answers)
		w.TTY.Streams = map[any]bool{w.Stdin: test.answers != "", w.Stderr: true}
		stdout, _ := w.Exits(cli.ExitSuccess, "init", test.flag)
		text, err := os.ReadFile(filepath.Join(w.Dir, "waypoint.hcl"))
		must.NoError(t, err)
		advises := strings.Contains(stdout, "waypoint volume cp -project=shop '/srv/my photos/.' host-srv-my-photos.")
		if strings.Count(string(text), "moved_from") != test.want || advises != (test.want > 0) {
			t.Errorf("%+v: init printed\n%s\nand wrote\n%s", test, stdout, text)
		}
		w.Fails(cli.ExitUsage, "is for a new file", "init", "-volumes")
	}
}

func TestTooMuchDataLeadsToVolumeCopy(t *testing.T) {
	w := newTestEnv(t)
	w.Cluster.Answer(projects+"ApplyProject", &projectpb.ApplyProjectResponse{})
	w.WriteFile("compose.yaml", `services: {web: {image: x, volumes: ["./media/raw:/raw", "./media:/media", "./none:/none"]}}`)
	must.NoError(t, os.MkdirAll(filepath.Join(w.Dir, "media/raw"), 0o700))
	w.WriteFile("media/raw/film", "")
	must.NoError(t, os.Truncate(filepath.Join(w.Dir, "media/raw/film"), 300<<20))
	_, stderr := w.Exits(cli.ExitFailure, "up", "-remote", "-workspace=staging")
	want := "-workspace=staging " + w.Dir + "/media/. dir-media:/"
	if !strings.Contains(stderr, want) || strings.Count(stderr, "waypoint volume cp") != 1 {
		t.Errorf("up printed\n%s", stderr)
	}
}
