package state

import (
	"fmt"
	"strings"
	"testing"

	"waypoint/api/configpb"
)

func TestFilesCollideByPathOrFolder(t *testing.T) {
	for _, c := range []struct {
		a, b string
		want bool
	}{
		{"/a", "/a", true}, {"/a", "/a/b", true}, {"/a", "/a/b/c", true},
		{"/a", "/ab", false}, {"/a/b", "/a/c", false}, {"/a/b", "/a.b", false},
	} {
		a, b := &configpb.File{Path: c.a}, &configpb.File{Path: c.b}
		if FilesCollide(a, b) != c.want || FilesCollide(b, a) != c.want {
			t.Errorf("%s and %s: want %v", c.a, c.b, c.want)
		}
	}
	if FilesCollide(nil, &configpb.File{Path: "/a"}) || FilesCollide(nil, nil) {
		t.Error("no file collides")
	}
}

func TestCollisionIsFoundAmongMany(t *testing.T) {
	for _, c := range []struct{ paths, want string }{
		{"/a /a-b /a.b /ab /b/a", ""},
		{"/a/b /a-b /a /a.b /ab", "/a /a/b"},
		{"/a/c/d /a/b/c /a-b /a/b-c /a/b", "/a/b /a/b/c"},
		{"/z /a-b /m /a-b", "/a-b /a-b"},
		{"", ""},
	} {
		list := []*configpb.Variable{{Name: "ENV"}}
		for n, path := range strings.Fields(c.paths) {
			list = append(list, to(nil, fmt.Sprint("F", n), path))
		}
		got := ""
		if a, b := Collision(list); a != nil {
			got = a.GetFile().GetPath() + " " + b.GetFile().GetPath()
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.paths, got, c.want)
		}
	}
}

func TestEffectiveConfigHasOneVariablePerPath(t *testing.T) {
	global, project := &configpb.Scope{}, &configpb.Scope{Project: "p"}
	web, prod := &configpb.Scope{Project: "p", App: "a"}, &configpb.Scope{Project: "p", App: "a", Workspace: "w"}
	for name, c := range map[string]struct {
		vars []*configpb.Variable
		want string
	}{
		"a narrower path wins, whatever the names": {[]*configpb.Variable{
			to(global, "A", "/x"), to(web, "B", "/x"), to(project, "C", "/x"), to(global, "D", "/y"),
		}, "B=/x D=/y "},
		"a narrower name wins as a whole": {[]*configpb.Variable{
			to(global, "A", "/x"), to(web, "A", ""), to(global, "B", ""), to(prod, "B", "/x"),
		}, "A= B=/x "},
		"what a narrower name covers covers nothing": {[]*configpb.Variable{
			to(web, "A", "/x"), to(prod, "A", "/y"), to(global, "B", "/x"),
		}, "A=/y B=/x "},
		"set by hand is narrower than the project file": {[]*configpb.Variable{
			to(DeploymentScope(app("p", "a", "w"), "d"), "A", "/x"), to(web, "B", "/x"),
		}, "B=/x "},
		"a folder of a narrower file is no file": {[]*configpb.Variable{
			to(global, "A", "/x"), to(web, "B", "/x/y"), to(global, "C", "/x/y/z"),
		}, "B=/x/y "},
		"what a covered file collides with stays": {[]*configpb.Variable{
			to(global, "A", "/x/y/z"), to(project, "B", "/x/y"), to(web, "C", "/x/y/z/z"), to(global, "D", "/x/z"),
		}, "C=/x/y/z/z D=/x/z "},
	} {
		t.Run(name, func(t *testing.T) {
			s := New()
			commit(s, func(w *WriteTx) {
				for _, v := range c.vars {
					Put(w, v)
				}
			})
			got := ""
			vars, _ := s.Read().EffectiveConfig(app("p", "a", "w"), "d")
			for _, v := range vars {
				got += fmt.Sprintf("%s=%s ", v.GetName(), v.GetFile().GetPath())
			}
			if got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func to(scope *configpb.Scope, name, path string) *configpb.Variable {
	v := &configpb.Variable{Scope: scope, Name: name, Sealed: []byte("x")}
	if path != "" {
		v.File = &configpb.File{Path: path, Mode: 0o600}
	}
	return v
}
