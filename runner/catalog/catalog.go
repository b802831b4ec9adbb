// Package catalog finds the templates in a repository that is laid out like that of Coolify or of Dokploy. Strangers
// have written every file, so it bounds all that it reads and follows no symbolic link. It must not know the cluster,
// nor what the services of a Compose file mean.
package catalog

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"waypoint/api/catalogpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/internal/shorten"
	"waypoint/runner/projectfile/compose"
	"waypoint/runner/template"
)

// These are the directories of the two layouts.
const (
	coolifyTemplates = "templates/compose" // has a Compose file for each template
	coolifyLogos     = "public"
	dokployTemplates = "blueprints" // has a directory for each template
)

// These limits are in bytes, except for maxTags.
const (
	maxFile        = 2 << 20
	maxName        = 64
	maxDescription = 300
	maxLink        = 256
	maxTags        = 16
)

// metadata is what a repository says about a template. Its fields are those of Dokploy's meta.json.
type metadata struct {
	Name, Description, Logo string
	Tags                    []string
	Links                   struct{ Website, Docs, GitHub string }
}

// Read returns the templates of a checkout. It calls skip for each one that it leaves out; the name is not sanitized.
// A repository without templates, or with more than catalogpb.MaxTemplates, is an error.
func Read(ctx context.Context, root *os.Root, skip func(name string, why error)) ([]*catalogpb.Template, error) {
	repository := plainFS{root}
	names := candidates(repository)
	if len(names) > catalogpb.MaxTemplates {
		return nil, errs.New(errs.Exhausted, "the repository has more than %d templates: choose a smaller one",
			catalogpb.MaxTemplates)
	}
	var templates []*catalogpb.Template
	room := catalogpb.MaxBytes
	for _, name := range names {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		t, err := readTemplate(repository, name)
		hasSameID := func(other *catalogpb.Template) bool { return other.GetId() == t.GetId() }
		switch {
		case err != nil:
			skip(name, err)
		case slices.ContainsFunc(templates, hasSameID):
			skip(name, errors.New("another template has the same name"))
		case t.Bytes() > room:
			skip(name, fmt.Errorf("all templates together may have at most %d MiB", catalogpb.MaxBytes>>20))
		default:
			room -= t.Bytes()
			templates = append(templates, t)
		}
	}
	if len(templates) == 0 {
		return nil, errs.New(errs.NotFound, "the repository has no templates: they must be like Coolify's, in "+
			"%s/NAME.yaml, or like Dokploy's, in %s/NAME/", coolifyTemplates, dokployTemplates)
	}
	return templates, nil
}

// candidates returns the paths of the files and directories that should be templates.
func candidates(repository fs.FS) (names []string) {
	// Most repositories lack one of the two directories.
	files, _ := fs.ReadDir(repository, coolifyTemplates)
	for _, file := range files {
		if slices.Contains([]string{".yaml", ".yml"}, path.Ext(file.Name())) {
			names = append(names, path.Join(coolifyTemplates, file.Name()))
		}
	}
	dirs, _ := fs.ReadDir(repository, dokployTemplates)
	for _, dir := range dirs {
		if !dir.Type().IsRegular() {
			names = append(names, path.Join(dokployTemplates, dir.Name()))
		}
	}
	return names
}

func readTemplate(repository fs.FS, name string) (*catalogpb.Template, error) {
	isCoolify := path.Dir(name) == coolifyTemplates
	t := &catalogpb.Template{Id: path.Base(name)}
	file := path.Join(name, compose.DokployFile)
	if isCoolify {
		t.Id = strings.TrimSuffix(t.GetId(), path.Ext(name))
		file = name
	}
	if !catalogpb.IsID(t.GetId()) {
		return nil, errors.New(`its name must have at most 64 letters, digits, ".", "_" and "-"`)
	}
	if err := addFiles(t, repository, file); err != nil {
		return nil, err
	}
	if !isCoolify {
		describe(t, repository, name, dokployMetadata(repository, name))
		return t, nil
	}
	header := coolifyHeader(t.GetCompose())
	if header["ignore"] == "true" {
		return nil, errors.New(`its authors have marked it with "ignore: true"`)
	}
	describe(t, repository, coolifyLogos, coolifyMetadata(t.GetId(), header))
	return t, nil
}

// addFiles adds the files that "waypoint init -from" would take, if a project can store them.
func addFiles(t *catalogpb.Template, repository fs.FS, name string) error {
	files, err := template.ReadFile(repository, name)
	if err != nil {
		return err
	}
	t.Compose = string(files[0].Content)
	if len(files) > 1 {
		t.Manifest = string(files[1].Content)
	}
	switch {
	case t.Bytes() > projectpb.MaxFiles:
		return fmt.Errorf(`its files have more than %d KiB: use "waypoint init -from"`, projectpb.MaxFiles>>10)
	case !utf8.ValidString(t.GetCompose()) || !utf8.ValidString(t.GetManifest()):
		return errors.New("its files are not text in UTF-8")
	case !hasServices(files[0].Content):
		return errors.New("it is not a Compose file with services")
	}
	return nil
}

// hasServices reports whether a text is a Compose file. A project file can run commands, so no catalog may offer one.
func hasServices(text []byte) bool {
	var file yaml.Node
	if yaml.Unmarshal(text, &file) != nil || len(file.Content) == 0 || file.Content[0].Kind != yaml.MappingNode {
		return false
	}
	for pair := range slices.Chunk(file.Content[0].Content, 2) {
		if pair[0].Value == "services" {
			return true
		}
	}
	return false
}

// describe adds the texts, the link and the logo, whose path is relative to logoDir. It leaves out what is unusable.
func describe(t *catalogpb.Template, repository fs.FS, logoDir string, m metadata) {
	t.Name = cmp.Or(shorten.Line(m.Name, maxName), t.GetId())
	t.Description = shorten.Line(m.Description, maxDescription)
	for _, text := range m.Tags[:min(len(m.Tags), maxTags)] {
		tag := shorten.Line(strings.ToLower(text), maxName)
		if tag != "" && !slices.Contains(t.GetTags(), tag) {
			t.Tags = append(t.Tags, tag)
		}
	}
	for _, link := range []string{m.Links.Website, m.Links.Docs, m.Links.GitHub} {
		if catalogpb.IsLink(link) && link == shorten.Line(link, maxLink) {
			t.Link = cmp.Or(t.GetLink(), link)
		}
	}
	if content, err := fs.ReadFile(repository, path.Join(logoDir, path.Clean("/"+m.Logo))); err == nil {
		t.Logo, t.LogoFormat = logoOf(content)
	}
}

// dokployMetadata reads the meta.json in a template's directory. A template works without that file.
func dokployMetadata(repository fs.FS, dir string) (m metadata) {
	if text, err := fs.ReadFile(repository, path.Join(dir, "meta.json")); err == nil {
		_ = json.Unmarshal(text, &m) // After a value of a wrong type, the other fields are still set.
	}
	return m
}

// coolifyHeader returns the values of the comments such as "# slogan: text" that begin a template.
func coolifyHeader(text string) map[string]string {
	header := map[string]string{}
	for line := range strings.Lines(text) {
		comment, isComment := strings.CutPrefix(line, "#")
		if !isComment && strings.TrimSpace(line) != "" {
			break
		}
		key, value, _ := strings.Cut(comment, ":")
		header[strings.TrimSpace(key)] = strings.TrimSpace(value)
	}
	return header
}

// coolifyMetadata names a template after its file, because the header has no name.
func coolifyMetadata(id string, header map[string]string) metadata {
	m := metadata{
		Name:        strings.ToUpper(id[:1]) + strings.ReplaceAll(id[1:], "-", " "),
		Description: strings.Trim(header["slogan"], `"`),
		Logo:        header["logo"],
		Tags:        strings.Split(header["category"]+","+header["tags"], ","),
	}
	m.Links.Docs = header["documentation"]
	return m
}

// plainFS has the directories and the files of at most maxFile bytes that can be reached without a symbolic link.
type plainFS struct{ root *os.Root }

// Open implements fs.FS.
func (p plainFS) Open(name string) (fs.File, error) {
	if !fs.ValidPath(name) {
		return nil, fs.ErrInvalid
	}
	prefix := ""
	for part := range strings.SplitSeq(name, "/") {
		prefix = path.Join(prefix, part)
		info, err := p.root.Lstat(prefix)
		switch {
		case err != nil:
			return nil, fmt.Errorf("%s: %w", prefix, errors.Unwrap(err))
		case info.IsDir():
		case !info.Mode().IsRegular():
			return nil, fmt.Errorf("%s is a symbolic link", prefix)
		case info.Size() > maxFile:
			return nil, fmt.Errorf("%s is larger than %d MiB", prefix, maxFile>>20)
		}
	}
	return p.root.Open(name)
}
