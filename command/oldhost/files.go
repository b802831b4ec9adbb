package oldhost

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"unicode/utf8"

	"waypoint/errs"
	"waypoint/internal/filekind"
)

// This file plans single files, which are either data or configuration.

const (
	// maxFile is the size from which a file is too large for the project's directory, in bytes.
	maxFile = 64 << 20
	// maxWritable is the size of the largest file that a project may mount without ":ro", in bytes.
	maxWritable = 64 << 10
)

// placeFile gives a file with data a volume of its own. Any other file is copied to the project's directory.
func (p *planner) placeFile(ctx context.Context, o *origin) (at place, err error) {
	isWritable := !o.writableSince.IsZero()
	seemsWritten := o.changed.After(o.writableSince) || filekind.IsDatabase(o.path) || o.bytes > maxWritable
	isData := o.isTaken || o.bytes >= maxFile || (isWritable && seemsWritten)
	if !isData {
		file, err := p.site.readFile(ctx, o.path)
		if err != nil {
			return at, err
		}
		if isText := utf8.Valid(file.Content) && !bytes.ContainsRune(file.Content, 0); isText || !isWritable {
			return place{bind: p.addFile(o.path, path.Base(o.name), file)}, nil
		}
	}
	dir, file := path.Split(o.path)
	name := unusedName(p.Volumes, fmt.Sprintf("file-%.40s", notWord.ReplaceAllString(file, "_")))
	p.Volumes[name] = Source{Dir: dir, File: file}
	return place{volume: name, subpath: file}, nil
}

func (s Site) readFile(ctx context.Context, source string) (file File, err error) {
	read := func(r io.Reader) error {
		content, err := io.ReadAll(io.LimitReader(r, maxFile+1))
		if len(content) > maxFile {
			return errs.New(errs.Exhausted, "%s is too large for a secret or a config: mount it in volumes", source)
		}
		if len(content) > 0 {
			file = File{Executable: content[0] == 'x', Content: content[1:]}
		}
		return err
	}
	const script = `if [ -x "$1" ]; then printf x; else printf r; fi; cat "$1"`
	err = s.Shell.Stream(ctx, strings.NewReader(""), read, script, source)
	return file, err
}

// addFile gives the new project a copy of a file, and returns its path there.
func (p *planner) addFile(source, name string, file File) string {
	name = unusedName(p.Files, "files/"+strings.ToLower(name)) // The user's file system may ignore case.
	p.Files[name] = file
	p.rechecks = append(p.rechecks, func(ctx context.Context) error {
		now, err := p.site.readFile(ctx, source)
		if err == nil && !bytes.Equal(now.Content, file.Content) {
			return errOutdated(source)
		}
		return err
	})
	return "./" + name
}

func (p *planner) planSecrets(ctx context.Context) error {
	for _, kind := range []string{"configs", "secrets"} {
		all := section(p.doc, kind)
		for _, name := range slices.Sorted(maps.Keys(all)) {
			source, hasFile := section(all, name)["file"].(string)
			if !hasFile {
				continue
			}
			if p.secrets[source] == "" {
				file, err := p.site.readFile(ctx, source)
				if err != nil {
					return err
				}
				p.secrets[source] = p.addFile(source, path.Base(source), file)
			}
			all[name] = mapping{"file": p.secrets[source]}
		}
	}
	return nil
}
