package storage

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/test/must"
)

func TestResolvedMountsNeedNoFilesOfTheProject(t *testing.T) {
	dir := t.TempDir()
	outside := filepath.Join(t.TempDir(), "outside")
	must.NoError(t, os.WriteFile(outside, []byte("other"), 0o600))
	must.NoError(t, os.Symlink(outside, filepath.Join(dir, "link")))
	for name, content := range map[string]string{"start.sh": "echo", "logo": "\xff", "notes": "written"} {
		must.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o700))
	}
	spec := Spec{
		Volumes:         []string{"cache:/cache"},
		ExternalVolumes: []string{"media:/media"},
		Binds: []string{
			"../data:/data", "../data/db/main:/db:ro", "./site:/www:ro", "../old:/old", "/etc/localtime:/etc/localtime:ro",
			"../start.sh:/start:ro", "../logo:/logo:ro", "../notes:/notes", "../link:/link:ro",
		},
	}
	plan := Plan{ImageVolumes: []string{"web-var:/var"}}
	data, uploads := plugin.Volume{Source: "shop_1"}, plugin.Volume{Source: "shop_2"}
	plan.Binds = map[string]bindPlan{
		spec.Binds[0]: {Volumes: []string{plan.addCopies(data, "") + ":/data"}},
		spec.Binds[1]: {Volumes: []string{plan.addCopies(data, "db/main") + ":/db:ro"}},
		spec.Binds[2]: {Baked: true, Volumes: []string{plan.addCopies(uploads, "") + ":/www/uploads:ro"}},
		spec.Binds[3]: {Bind: "/srv/old:/old"},
	}
	req := &plugin.DeployRequest{App: plugin.App{Dir: filepath.Join(dir, "web")}, Known: plugin.KnownVolumes{ProjectDir: dir}}
	want := Resolved{
		Volumes: []string{"cache:/cache", "web-var:/var", "dir-data:/data", "dir-web-site-uploads:/www/uploads:ro"},
		Binds: []string{
			"./data/db/main:/db:ro", "/srv/old:/old", "/etc/localtime:/etc/localtime:ro",
			dir + "/logo:/logo:ro", dir + "/notes:/notes", dir + "/link:/link:ro",
		},
		Files: []plugin.File{{Path: "/start", Content: "echo", Mode: 0o755}},
		LeftOut: []string{
			"the external volume media", "/srv/old of the machine",
			dir + "/logo of the machine", dir + "/notes of the machine", dir + "/link of the machine",
		},
	}
	if got := spec.Resolve(plan, req, true); !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
	if got := spec.Resolve(plan, req, false); len(got.Files) > 0 {
		t.Errorf("nothing would write %v", got.Files)
	}
}

func TestADirectoryInAPlainVolumeGetsNoEmptyVolume(t *testing.T) {
	p := &directoryPlanner{req: &Request{}}
	p.req.Known.Volumes = []plugin.Volume{{Name: "dir-data"}}
	if _, err := p.use(t.Context(), "data/db", "", projectBind{}); !errs.Is(err, errs.Conflict) {
		t.Errorf("got %v", err)
	}
}
