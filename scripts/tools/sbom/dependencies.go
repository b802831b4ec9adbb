package main

import (
	"cmp"
	"debug/buildinfo"
	"embed"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// dependency is a library in the programs.
type dependency struct {
	name, version string
	purl          string // its package URL
	notices       []notice
}

// notice is a file that must be passed on with a library.
type notice struct {
	file string
	text []byte
}

//go:embed licenses
var assetLicenses embed.FS

// assets lists the work of others in agent/web/ui/static, with a file in the folder licenses for each.
func assets() []struct{ name, version, license string } {
	return []struct{ name, version, license string }{
		{"@xterm/addon-fit", "0.11.0", "addon-fit.txt"},
		{"@xterm/xterm", "6.0.0", "xterm.txt"},
		{"geist", "", "geist.txt"}, // The files are subsets of these fonts, and do not say of which version.
		{"idiomorph", "0.8.0", "idiomorph.txt"},
	}
}

var noticeName = regexp.MustCompile(`(?i)^((un)?licen[cs]e|copying|copyright|notice|patents)([-_.].*)?$`)

// findDependencies returns what the linker has put into the programs, the standard library and the assets of the web UI.
func findDependencies(moduleDir, programsDir string) ([]dependency, error) {
	linked, goVersion, err := readPrograms(programsDir)
	if err != nil {
		return nil, err
	}

	root, err := goOutput(moduleDir, "env", "GOROOT")
	if err != nil {
		return nil, err
	}
	license, err := os.ReadFile(filepath.Join(root, "LICENSE"))
	if err != nil {
		return nil, err
	}
	all := []dependency{{"stdlib", goVersion, "pkg:golang/stdlib@" + strings.TrimPrefix(goVersion, "go"), []notice{{"LICENSE", license}}}}

	paths := slices.Sorted(maps.Keys(linked))
	dirs, err := goOutput(moduleDir, slices.Concat([]string{"list", "-m", "-f", "{{.Dir}}"}, paths)...)
	if err != nil {
		return nil, err
	}
	for i, dir := range strings.Split(dirs, "\n") {
		d := dependency{name: paths[i], version: linked[paths[i]]}
		d.purl = "pkg:golang/" + d.name + "@" + url.QueryEscape(d.version)
		if d.notices, err = noticesIn(dir); err != nil {
			return nil, fmt.Errorf("%s: %w", d.name, err)
		}
		all = append(all, d)
	}

	for _, a := range assets() {
		text, err := assetLicenses.ReadFile("licenses/" + a.license)
		if err != nil {
			return nil, err
		}
		purl := strings.TrimSuffix("pkg:npm/"+strings.ReplaceAll(a.name, "@", "%40")+"@"+a.version, "@")
		all = append(all, dependency{a.name, a.version, purl, []notice{{"LICENSE", text}}})
	}
	return all, nil
}

// readPrograms returns the versions of the modules in all programs of a directory by their paths, and the version of Go.
func readPrograms(dir string) (linked map[string]string, goVersion string, _ error) {
	programs, err := filepath.Glob(filepath.Join(dir, "waypoint*"))
	if err != nil || len(programs) == 0 {
		return nil, "", fmt.Errorf("%s has no programs", dir)
	}

	linked = map[string]string{}
	for _, program := range programs {
		info, err := buildinfo.ReadFile(program)
		if err != nil {
			return nil, "", err
		}
		goVersion = info.GoVersion
		for _, module := range info.Deps {
			if module.Replace != nil && module.Replace.Path != module.Path {
				return nil, "", fmt.Errorf("%s is replaced by other code, so its name does not say what %s has", module.Path, program)
			}
			linked[module.Path] = cmp.Or(module.Replace, module).Version
		}
	}
	return linked, goVersion, nil
}

// noticesIn also returns the notices in subdirectories, because modules include the work of others too.
func noticesIn(dir string) (notices []notice, _ error) {
	files := os.DirFS(dir)
	err := fs.WalkDir(files, ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.Name() == "testdata":
			return fs.SkipDir
		case entry.IsDir(), !noticeName.MatchString(entry.Name()), filepath.Ext(path) == ".go":
			return nil
		}

		text, err := fs.ReadFile(files, path)
		notices = append(notices, notice{path, text})
		return err
	})

	if err == nil && len(notices) == 0 {
		err = fmt.Errorf("%s has no license", dir)
	}
	return notices, err
}

func goOutput(dir string, args ...string) (string, error) {
	cmd := exec.Command("go", args...)
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	output, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w", args[0], err)
	}
	return strings.TrimSpace(string(output)), nil
}
