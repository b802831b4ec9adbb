package projectfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/test/must"
)

func TestTemplatesSeeTheArtifactAndAreDeleted(t *testing.T) {
	path := write(t, "project = \"p\"\napp \"x\" {\n  deploy {\n    use \"nomad\" {\n      job = templatefile(\"job.tpl\")\n    }\n  }\n}\n")
	put(t, filepath.Dir(path), map[string]string{"job.tpl": "image = ${artifact.image}, ${workspace.name}"})
	p, err := LoadProject(path, Options{})
	must.NoError(t, err)
	var body struct {
		Job string `hcl:"job"`
	}
	use := p.App("x").Deploy.Use
	if err := use.Check(&body, "artifact"); err != nil {
		t.Error(err)
	}
	made := ""
	for range 2 {
		must.NoError(t, use.Decode(&body, map[string]map[string]string{"artifact": {"image": "web:1"}}))
		if made != "" && made != body.Job {
			t.Errorf("the second decoding made %s, the first %s", body.Job, made)
		}
		made = body.Job
	}
	if text, err := os.ReadFile(made); err != nil || string(text) != "image = web:1, default" {
		t.Errorf("rendered %q, %v", text, err)
	}
	if err := p.Close(); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(made); !os.IsNotExist(err) {
		t.Errorf("after Close: %v", err)
	}
}

func TestCheckFindsMistakesInNestedBlocks(t *testing.T) {
	type port struct {
		Number int `hcl:"number"`
	}
	type pod struct {
		Ports []port            `hcl:"port,block"`
		Env   map[string]string `hcl:"env,optional"`
	}
	var body struct {
		Pod *pod `hcl:"pod,block"`
	}
	for text, want := range map[string]string{
		"pod {\n port {\n number = artifact.port \n}\n env = { A = 1 }\n}": "",
		"pod {\n port {\n numbre = 1 \n}\n}":                               "waypoint.hcl:7,2: Unsupported argument",
		"pod {\n port {\n number = var.x \n}\n}":                           "waypoint.hcl:7,14: Unsupported attribute",
		"pod {\n port {\n number = numbre(1) \n}\n}":                       `waypoint.hcl:7,11: Unknown function: There is no function "numbre"`,
	} {
		err := load(t, "project = \"p\"\napp \"x\" {\ndeploy {\nuse \"k\" {\n"+text+"\n}\n}\n}", nil, "").App("x").Deploy.Use.Check(&body, "artifact")
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s\n%v, want %q", text, err, want)
		}
	}
}
