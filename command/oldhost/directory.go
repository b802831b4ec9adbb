package oldhost

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"go.yaml.in/yaml/v4"

	"waypoint/errs"
	"waypoint/internal/atomicfile"
)

const (
	composeName = "compose.yaml"
	recordName  = ".waypoint-import.json"
	stampsDir   = ".waypoint-import"
)

// Directory is the new project's directory, with what the next command must know of this one.
type Directory struct {
	Path    string            `json:"-"`
	Source  string            `json:"source"`
	Project string            `json:"project"`
	Written map[string]string `json:"written"` // the hashes of files before the user has edited them
	Images  map[string]string `json:"images"`  // the digests in the cluster, by the IDs of the old images or containers
	Domains []Domain          `json:"domains"`
	Stopped []string          `json:"stopped"` // the containers that the import has stopped
	Choices Choices           `json:"choices"`
	// ImageSources has the repositories from which the old host has got its images, by the IDs of the images.
	ImageSources map[string][]string `json:"imageSources,omitempty"`
}

// OpenDirectory reads the directory of an import from this source. One that is empty or missing has no Project yet.
func OpenDirectory(path, source string) (*Directory, error) {
	d := &Directory{Path: path, Source: source, Written: map[string]string{}, Images: map[string]string{}}
	if entries, _ := os.ReadDir(path); len(entries) == 0 {
		return d, nil
	}
	text, err := os.ReadFile(filepath.Join(path, recordName))
	if err != nil || json.Unmarshal(text, d) != nil || d.Source != source {
		return nil, errs.New(errs.AlreadyExists, "%s has other files than those of an import from %s: "+
			"run the command elsewhere, or choose another -name", path, source)
	}
	return d, nil
}

// Save writes the record.
func (d *Directory) Save() error {
	text, err := json.Marshal(d)
	if err != nil {
		return err
	}
	return d.write(recordName, File{Content: text})
}

func (d *Directory) write(name string, file File) error {
	path := filepath.Join(d.Path, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	mode := fs.FileMode(0o600)
	if file.Executable {
		mode = 0o700
	}
	return atomicfile.Write(path, file.Content, mode)
}

// Update writes the files of a plan. A file that the user has edited stays, and is an error if the site has changed too.
func (d *Directory) Update(plan *Plan) error {
	d.Domains = plan.Domains
	err := d.Save()
	for name, file := range plan.Files {
		err = errors.Join(err, d.update(name, file))
	}
	return errors.Join(err, d.Save())
}

func (d *Directory) update(name string, file File) error {
	if !filepath.IsLocal(name) {
		return errs.New(errs.Invalid, "the old host names the file %q, which is outside of the project", name)
	}
	wanted := hash(file.Content)
	present, err := os.ReadFile(filepath.Join(d.Path, name))
	isEdited := err == nil && hash(present) != d.Written[name] && hash(present) != wanted
	switch {
	case isEdited && wanted == d.Written[name]:
		return nil
	case isEdited:
		return errs.New(errs.Conflict, "you have edited %s, and the plan for it has changed too: "+
			"move the file away, import without -finish, and edit the new file", filepath.Join(d.Path, name))
	}
	if err := d.write(name, file); err != nil {
		return err
	}
	d.Written[name] = wanted
	return nil
}

func hash(content []byte) string { return fmt.Sprintf("%x", sha256.Sum256(content)) }

// edits returns the Compose files that the user has changed or added, or nil for each. A file with errors counts as
// unchanged, because the check of the project reports them.
func (d *Directory) edits() (edited, override mapping) {
	read := func(names ...string) (doc mapping) {
		for _, name := range names {
			content, err := os.ReadFile(filepath.Join(d.Path, name))
			if err == nil && hash(content) != d.Written[name] && yaml.Unmarshal(content, &doc) == nil {
				return doc
			}
		}
		return nil
	}
	return read(composeName),
		read("compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml")
}

// Stamps returns the path for Mirror.Stamps of a volume.
func (d *Directory) Stamps(volume string) string {
	return filepath.Join(d.Path, stampsDir, filepath.Base(volume))
}

// Copied returns the names of the volumes that have got files.
func (d *Directory) Copied() (volumes []string) {
	entries, _ := os.ReadDir(filepath.Join(d.Path, stampsDir)) // It is missing before the first copy.
	for _, entry := range entries {
		volumes = append(volumes, entry.Name())
	}
	return volumes
}

// RemoveStamps deletes what only further copies would need.
func (d *Directory) RemoveStamps() error { return os.RemoveAll(filepath.Join(d.Path, stampsDir)) }
