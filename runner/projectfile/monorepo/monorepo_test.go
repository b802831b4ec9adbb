package monorepo

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"waypoint/test/must"
)

func write(t *testing.T, files map[string]string) (root string) {
	t.Helper()
	root = t.TempDir()
	for name, text := range files {
		must.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(root, name)), 0o700))
		must.NoError(t, os.WriteFile(filepath.Join(root, name), []byte(text), 0o600))
	}
	return root
}

func dirsOf(packages []Package) (dirs []string) {
	for _, p := range packages {
		dirs = append(dirs, p.Dir)
	}
	return dirs
}

func TestEachPackageManagerNamesItsPackages(t *testing.T) {
	packages := map[string]string{
		"apps/web/package.json": "{}", "apps/web/test/a/package.json": "{}", "apps/notes/README": "",
		"libs/ui/kit/package.json": "\ufeff{}", "libs/ui/node_modules/x/package.json": "{}",
	}
	for _, c := range []struct{ file, text, want string }{
		{manifestFile, `{"workspaces": ["./apps/*/", "libs/ui/kit"]}`, "apps/web libs/ui/kit"},
		{manifestFile, `{"workspaces": {"packages": ["apps/*"], "nohoist": ["x"]}}`, "apps/web"},
		{pnpmFile, "packages:\n  - '!**/test/**'\n  - '**'\n", "apps/web libs/ui/kit"},
		{pnpmFile, "onlyBuiltDependencies: [esbuild]\n", ""},
		{manifestFile, `{"workspaces": ["../*", "["]}`, ""},
	} {
		files := maps.Clone(packages)
		files[c.file] = c.text
		root := write(t, files)

		var got []string
		if repo, _ := Find(root, root); repo != nil {
			got = dirsOf(repo.Packages)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("the packages of %q are %q, want %q", c.text, got, c.want)
		}
	}
}

func TestOnlyAPackageLeadsUpToItsWorkspace(t *testing.T) {
	root := write(t, map[string]string{manifestFile: `{"workspaces": ["apps/*"]}`, "apps/web/package.json": "{}", "site/package.json": "{}"})
	web := filepath.Join(root, "apps/web")
	if repo, dir := Find(root, web); repo == nil || repo.Root != root || dir != "apps/web" {
		t.Errorf("Find = %v, %q, want the root and apps/web", repo, dir)
	}
	if repo, _ := Find(root, filepath.Join(root, "site")); repo != nil {
		t.Error("a directory that no glob names is in the workspace")
	}
	if repo, _ := Find(filepath.Dir(web), web); repo != nil {
		t.Error("the workspace was found above the top")
	}
}

func TestLinksDoNotLeadOut(t *testing.T) {
	outside := write(t, map[string]string{manifestFile: `{"name": "secret"}`})
	root := write(t, map[string]string{manifestFile: `{"workspaces": ["*"]}`, "b/README": ""})
	must.NoError(t, os.Symlink(outside, filepath.Join(root, "a")))
	must.NoError(t, os.Symlink(filepath.Join(outside, manifestFile), filepath.Join(root, "b", manifestFile)))
	if repo, _ := Find(root, root); repo != nil {
		t.Errorf("the packages are %v, want none", repo.Packages)
	}
}

func TestUsedHasAllThatAPackageReachesOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const count = 6
		repo := &Repo{}
		for i := range count {
			names := rapid.SliceOf(rapid.StringMatching(`p[0-7]`)).Draw(t, "dependencies")
			repo.Packages = append(repo.Packages, Package{Name: fmt.Sprint("p", i), Dir: fmt.Sprint("p", i), dependencies: names})
		}

		reached := map[string]bool{"p0": true}
		for range count {
			for _, p := range repo.Packages {
				for _, name := range p.dependencies {
					reached[name] = reached[name] || (reached[p.Name] && repo.Has(name))
				}
			}
		}
		maps.DeleteFunc(reached, func(name string, isReached bool) bool { return !isReached || name == "p0" })

		got, want := slices.Sorted(slices.Values(dirsOf(repo.Used("p0")))), slices.Sorted(maps.Keys(reached))
		if !slices.Equal(got, want) {
			t.Fatalf("Used = %q, want %q", got, want)
		}
	})
}
