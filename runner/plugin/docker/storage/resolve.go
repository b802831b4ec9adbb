package storage

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"waypoint/runner/plugin"
)

// maxRecordedFiles is how many bytes of mounted files the recipe of a deployment takes.
const maxRecordedFiles = 64 << 10

// Resolved has the mounts of a deployment in a form that needs none of the project's files.
type Resolved struct {
	// Volumes and Binds are as in Spec. A relative bind begins at the project's directory, and means a part of a volume.
	Volumes, Binds []string
	// Files and LeftOut are as in plugin.Recipe.
	Files   []plugin.File
	LeftOut []string
}

// Resolve returns what a plan has made of the mounts. The spec must be that of the project file. With canWriteFiles,
// small text files of the project that are only read are copied.
func (s Spec) Resolve(plan Plan, req *plugin.DeployRequest, canWriteFiles bool) Resolved {
	r := Resolved{Volumes: slices.Concat(s.Volumes, plan.ImageVolumes)}
	for _, text := range s.ExternalVolumes {
		name, _, _ := strings.Cut(text, ":")
		r.LeftOut = append(r.LeftOut, "the external volume "+name)
	}
	for _, text := range s.Binds {
		relative := projectBinds(req.App, req.Known.ProjectDir, []string{text})
		if len(relative) == 0 {
			r.addBind(text)
			continue
		}
		b := relative[0]
		planned, isReplaced := plan.Binds[text]
		for _, entry := range planned.Volumes {
			r.addDirectory(b, entry)
		}
		if isReplaced && planned.Bind != text {
			r.addBind(planned.Bind)
			continue
		}
		isCopied := canWriteFiles && b.readOnly && r.addFile(req.Known.ProjectDir, b)
		if !isCopied {
			r.addBind(b.mountText(filepath.Join(req.Known.ProjectDir, b.path), ""))
		}
	}
	return r
}

// addBind adds an entry with an absolute path, unless it is empty.
func (r *Resolved) addBind(text string) {
	if text == "" {
		return
	}
	r.Binds = append(r.Binds, text)
	source, _, _ := strings.Cut(text, ":")
	onEveryMachine := []string{"/etc/localtime", "/etc/timezone", "/dev", "/proc", "/run", "/sys", "/var/run"}
	if !slices.ContainsFunc(onEveryMachine, func(dir string) bool { return isWithin(dir, source) }) {
		r.LeftOut = append(r.LeftOut, source+" of the machine")
	}
}

// addDirectory adds an entry of bindPlan.Volumes, whose source is a name in the engine: see Plan.addCopies.
func (r *Resolved) addDirectory(b projectBind, entry string) {
	m, _ := parseMount("volumes", entry) // The planner has written it.
	rest, _ := below(path.Clean(b.target), m.Target)
	dir := path.Join(b.path, rest)
	for root := path.Dir(dir); root != "."; root = path.Dir(root) {
		if inner, _ := below(root, dir); strings.HasSuffix(m.Source, "."+shortHash(inner)) {
			r.Binds = append(r.Binds, b.mountText("./"+dir, rest))
			return
		}
	}
	r.Volumes = append(r.Volumes, b.mountText(directoryVolume(dir), rest))
}

// addFile copies the source of a bind, and reports whether that is a text file in the project for which there is room.
func (r *Resolved) addFile(projectDir string, b projectBind) bool {
	room := maxRecordedFiles
	for _, file := range r.Files {
		room -= len(file.Content)
	}
	file, ok := b.readText(projectDir, room)
	if ok {
		r.Files = append(r.Files, file)
	}
	return ok
}

// readText returns the source of a bind, if that is a text file in the project with at most room bytes.
func (b projectBind) readText(projectDir string, room int) (file plugin.File, ok bool) {
	project, err := os.OpenRoot(projectDir)
	if err != nil {
		return file, false
	}
	defer project.Close()
	info, err := project.Stat(b.path)
	if err != nil || !info.Mode().IsRegular() || info.Size() > int64(room) {
		return file, false
	}
	content, err := project.ReadFile(b.path)
	if err != nil || !utf8.Valid(content) {
		return file, false
	}
	file = plugin.File{Path: path.Clean(b.target), Content: string(content), Mode: 0o644}
	if info.Mode()&0o100 != 0 {
		file.Mode = 0o755
	}
	return file, true
}
