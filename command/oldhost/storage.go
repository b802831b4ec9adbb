package oldhost

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"waypoint/errs"
)

// maxFile is the size of the largest file that may be mounted on its own, in bytes.
const maxFile = 64 << 20

var (
	// ofMachine matches the paths that tell a container about its machine, and so are not copied.
	ofMachine = regexp.MustCompile(`^/(|etc|var/log|var/lib/docker|etc/(localtime|timezone|machine-id|ssl/certs))$|` +
		`^/(dev|proc|sys|run|var/run|lib/modules|usr/share/zoneinfo|var/lib/docker/containers)(/|$)`)
	anonymous = regexp.MustCompile(`^[0-9a-f]{64}$`)
	notWord   = regexp.MustCompile(`\W+`)
)

// planStorage decides what becomes of all that the containers mount.
func (p *planner) planStorage(ctx context.Context, containers []container) error {
	if err := p.planSecrets(ctx); err != nil {
		return err
	}
	found := map[string]origin{}
	for _, c := range containers {
		for _, m := range c.Mounts {
			if found[m.Source].path != "" || m.Type == "tmpfs" || (m.Type == "bind" && ofMachine.MatchString(m.Source)) {
				continue
			}
			o, err := p.locate(ctx, c, m)
			if err != nil {
				return fmt.Errorf("read %s of %s: %w", m.Destination, c.service(), err)
			}
			found[m.Source] = o
		}
	}
	old, declared := section(p.doc, "volumes"), mapping{}
	p.doc["volumes"] = declared
	// A directory comes before all that is in it.
	byPath := func(a, b string) int { return cmp.Or(cmp.Compare(found[a].path, found[b].path), cmp.Compare(a, b)) }
	for _, source := range slices.SortedFunc(maps.Keys(found), byPath) {
		var err error
		switch o := found[source]; o.kind {
		case "d":
			p.sources[source], err = p.addDirectory(o)
		case "f":
			err = p.addFile(ctx, source)
		default:
			p.warn("%s is no file or directory, so the new machines must have it", source)
		}
		if err != nil {
			return err
		}
	}
	for name := range p.Volumes {
		settings := section(old, name)
		maps.DeleteFunc(settings, func(key string, _ any) bool { return key != "x-waypoint" })
		declared[name] = settings
	}
	return nil
}

// origin is where the files of a mount are.
type origin struct {
	path   string // without symbolic links
	kind   string // as for "find -type"
	volume string // the name that its volume should have
}

func (p *planner) locate(ctx context.Context, c container, m mount) (origin, error) {
	o := origin{path: m.Source, volume: fmt.Sprintf("dir-%.40s", notWord.ReplaceAllString(path.Base(m.Source), "_"))}
	if m.Type == "volume" {
		var volumes [1]struct {
			Driver          string
			Labels, Options map[string]string
		}
		if err := p.site.inspect(ctx, &volumes, "volume", m.Name); err != nil {
			return o, err
		}
		v := volumes[0]
		// The engine shows the files of such volumes only while a container runs.
		if slices.Contains(strings.Split(v.Options["o"], ","), "bind") {
			o.path = v.Options["device"]
		} else if v.Driver != "local" || v.Options["device"] != "" {
			return o, errs.New(errs.Unimplemented, "volume %s has a driver or a device: "+
				"mount its files on the old host, and bind that directory", m.Name)
		}
		o.volume = cmp.Or(v.Labels[label+"volume"], m.Name)
		if anonymous.MatchString(o.volume) {
			o.volume = notWord.ReplaceAllString(c.service()+m.Destination, "-")
		}
	}
	text, err := p.site.Shell.Run(ctx, `real=$(realpath -e "$1"); find "$real" -maxdepth 0 -printf '%y %p'`, o.path)
	o.kind, o.path, _ = strings.Cut(text, " ")
	return o, err
}

// addDirectory returns the source under which the new file mounts a directory.
func (p *planner) addDirectory(o origin) (string, error) {
	for name, outer := range p.Volumes {
		inner, isInside := strings.CutPrefix(o.path, outer+"/")
		dir, isBound := strings.CutPrefix(name, "dir-")
		switch {
		case o.path == outer:
			return name, nil
		case isInside && isBound:
			return "./" + dir + "/" + inner, nil // The platform finds this in the volume of the outer directory.
		case isInside:
			return "", errs.New(errs.Unimplemented, "%s is a part of volume %s: mount the whole volume", o.path, name)
		}
	}
	name := unusedName(p.Volumes, o.volume)
	p.Volumes[name] = o.path
	return name, nil
}

func unusedName[V any](taken map[string]V, wanted string) string {
	name := wanted
	for n := 2; ; n++ {
		if _, isTaken := taken[name]; !isTaken {
			return name
		}
		name = fmt.Sprint(wanted, "_", n)
	}
}

// addFile gives the new project a copy of a single file.
func (p *planner) addFile(ctx context.Context, source string) error {
	if p.sources[source] != "" {
		return nil
	}
	name := unusedName(p.Files, "files/"+strings.ToLower(path.Base(source))) // The user's file system may ignore case.
	p.sources[source] = "./" + name
	read := func(r io.Reader) error {
		content, err := io.ReadAll(io.LimitReader(r, maxFile))
		if len(content) == maxFile {
			return errs.New(errs.Exhausted, "%s is too large to be mounted on its own: mount its directory", source)
		}
		if len(content) > 0 {
			p.Files[name] = File{Executable: content[0] == 'x', Content: content[1:]}
		}
		return err
	}
	const script = `if [ -x "$1" ]; then printf x; else printf r; fi; cat "$1"`
	return p.site.Shell.Stream(ctx, strings.NewReader(""), read, script, source)
}

func (p *planner) planSecrets(ctx context.Context) error {
	for _, kind := range []string{"configs", "secrets"} {
		all := section(p.doc, kind)
		for _, name := range slices.Sorted(maps.Keys(all)) {
			source, hasFile := section(all, name)["file"].(string)
			if !hasFile {
				continue
			}
			if err := p.addFile(ctx, source); err != nil {
				return err
			}
			p.secrets[source] = true
			all[name] = mapping{"file": p.sources[source]}
		}
	}
	return nil
}

// planMounts lists all that a container mounts in its service, also what its image declares.
func (p *planner) planMounts(service mapping, c container) error {
	var items []any
	targets := map[string]bool{}
	declared, _ := service["volumes"].([]any)
	for _, item := range declared {
		long, _ := item.(mapping)
		targets[fmt.Sprint(long["target"])] = true
		if section(long, "volume")["subpath"] != nil {
			return errs.New(errs.Unimplemented, "the subpath at %s has no counterpart: mount the whole volume", long["target"])
		}
		if long["type"] == "tmpfs" {
			items = append(items, long)
		}
	}
	for _, m := range c.Mounts {
		if m.Type == "tmpfs" || (p.secrets[m.Source] && !targets[m.Destination]) {
			continue
		}
		item := cmp.Or(p.sources[m.Source], m.Source) + ":" + m.Destination
		if !m.RW {
			item += ":ro"
		}
		items = append(items, literal(item))
	}
	service["volumes"] = items
	return nil
}
