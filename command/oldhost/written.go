package oldhost

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"waypoint/internal/filekind"
)

// This file plans the files that containers have written outside of their mounts.

// startup is how long the scripts of a starting container are taken to write its settings.
const startup = time.Minute

// listedFile matches a line of "tar --list --verbose": type, size, time, and the name with a link's target.
var listedFile = regexp.MustCompile(`^(.)\S+ \S+ +([\d,]+) (\S+ \S+) +(.*)$`)

// lines calls each for the lines that a script prints.
func (s Site) lines(ctx context.Context, each func(string), script string, args ...string) error {
	read := func(r io.Reader) error {
		scanner := bufio.NewScanner(r)
		for scanner.Scan() {
			each(scanner.Text())
		}
		return scanner.Err()
	}
	return s.Shell.Stream(ctx, strings.NewReader(""), read, script, args...)
}

// changes returns the paths that a container has added or changed, with the directories above them.
func (s Site) changes(ctx context.Context, c container) (map[string]bool, error) {
	paths := map[string]bool{}
	err := s.lines(ctx, func(line string) {
		if kind, name, _ := strings.Cut(line, " "); kind == "A" || kind == "C" {
			paths[name] = true
		}
	}, `docker diff "$1"`, c.ID)
	return paths, err
}

// ownFiles returns the sorted changes that are neither directories above other changes nor mounts.
func ownFiles(c container, changes map[string]bool) []string {
	files := maps.Clone(changes)
	for name := range changes {
		delete(files, path.Dir(name))
		if slices.ContainsFunc(c.Mounts, func(m mount) bool { return filekind.IsWithin(m.Destination, name) }) {
			delete(files, name)
		}
	}
	return slices.Sorted(maps.Keys(files))
}

// fileInfo describes a file of a container.
type fileInfo struct {
	isRegular bool
	bytes     int64
	changed   time.Time
}

// describeFiles looks paths up in a container. An export is the one way that works with every storage driver, without
// programs in the image, and for stopped containers. It stays on the old host.
func (s Site) describeFiles(ctx context.Context, c container, paths map[string]bool) (map[string]fileInfo, error) {
	const script = `docker export "$1" | tar --list --file=- --verbose --full-time --utc --numeric-owner --quoting-style=literal`
	infos := map[string]fileInfo{}
	err := s.lines(ctx, func(line string) {
		found := listedFile.FindStringSubmatch(line)
		if found == nil {
			return
		}
		name := path.Join("/", found[4])
		if found[1] == "l" {
			name, _, _ = strings.Cut("/"+found[4], " -> ")
		}
		if paths[name] {
			info := fileInfo{isRegular: found[1] == "-"}
			info.bytes, _ = strconv.ParseInt(found[2], 10, 64) // A device has no size.
			info.changed, _ = time.Parse(time.DateTime, found[3])
			infos[name] = info
		}
	}, script, c.ID)
	return infos, err
}

// isFromStartup reports whether a file has settings that a container has written when it started.
func (c container) isFromStartup(name string, info fileInfo) bool {
	isEarly := info.changed.Sub(c.Created).Abs() < startup || info.changed.Sub(c.State.StartedAt).Abs() < startup
	return isEarly && filekind.IsSettings(name)
}

// chosenPaths returns the paths in a service's container that the user has taken or left.
func (c Choices) chosenPaths(service string) (paths []string) {
	for _, id := range slices.Concat(c.Take, c.Leave) {
		name, found := strings.CutPrefix(id, newItem(KindFiles, service, "").ID)
		if found && path.IsAbs(name) && name == path.Clean(name) {
			paths = append(paths, name)
		}
	}
	return paths
}

// planWritten accounts for what a container has written, and returns the mounts for the paths that the user takes.
func (p *planner) planWritten(ctx context.Context, c container) (mounts []any, err error) {
	chosen := p.choices.chosenPaths(c.service())
	if slices.Equal(chosen, []string{"/"}) && p.leaveIfChosen(newItem(KindFiles, c.service(), "/")) {
		return nil, nil
	}
	changes, err := p.site.changes(ctx, c)
	files := ownFiles(c, changes)
	var infos map[string]fileInfo
	needsInfos := len(chosen) > 0 || slices.ContainsFunc(files, func(name string) bool { return !filekind.IsScratch(name) })
	if err == nil && needsInfos {
		infos, err = p.site.describeFiles(ctx, c, changes)
	}
	if err != nil {
		return nil, fmt.Errorf("list the files that its container has written: %w; -leave=%s moves none of them",
			err, newItem(KindFiles, c.service(), "/").ID)
	}
	p.rechecks = append(p.rechecks, func(ctx context.Context) error { return p.recheckWritten(ctx, c, changes) })
	for _, name := range chosen {
		item := writtenItem(c, name, infos)
		if !p.leaveIfChosen(item) && name != "/" && changes[name] {
			mounts = append(mounts, p.takeWritten(c, name, infos[name], item))
		}
	}
	files = slices.DeleteFunc(files, func(name string) bool { return filekind.IsWithinAny(chosen, name) })
	p.accountUndecided(c, files, infos)
	return mounts, nil
}

func writtenItem(c container, dir string, infos map[string]fileInfo) Item {
	item := newItem(KindFiles, c.service(), dir)
	for name, info := range infos {
		if filekind.IsWithin(dir, name) {
			item.Bytes += info.bytes
		}
	}
	return item
}

// takeWritten gives a path of a container a volume, and returns the mount for it.
func (p *planner) takeWritten(c container, name string, info fileInfo, item Item) any {
	at := place{volume: unusedName(p.Volumes, fmt.Sprintf("%.48s", notWord.ReplaceAllString(c.service()+name, "-")))}
	source := Source{Container: c.ID, Dir: name}
	if info.isRegular {
		source.Dir, source.File = path.Split(name)
		at.subpath = source.File
	}
	p.Volumes[at.volume] = source
	p.accountMounted(item, c.service(), name, at, "become the volume "+at.volume+", without extended attributes")
	return at.mountAt(name, true)
}

// accountUndecided accounts for files of a container about which the user has said nothing.
func (p *planner) accountUndecided(c container, files []string, infos map[string]fileInfo) {
	var data, rest []string
	for _, name := range files {
		info, isKnown := infos[name]
		if filekind.IsScratch(name) || (isKnown && info.bytes == 0) || c.isFromStartup(name, info) {
			rest = append(rest, name)
		} else {
			data = append(data, name)
		}
	}
	for dir, names := range groupFiles(data) {
		what := names[0]
		if len(names) > 1 {
			what += fmt.Sprintf(" and %d more", len(names)-1)
		}
		p.account(writtenItem(c, dir, infos), Open, "%s, outside of volumes; -take makes a volume of this path", what)
	}
	if len(rest) > 0 {
		p.account(newItem(KindFiles, c.service()), Left, "temporary or empty files, logs, and settings from its start: %s",
			strings.Join(slices.Sorted(maps.Keys(groupFiles(rest))), ", "))
	}
}

// groupFiles sorts files into a few paths, of which none is in another. The paths are as deep as their number allows.
func groupFiles(files []string) map[string][]string {
	const maxGroups, maxDepth = 6, 6
	for depth := maxDepth; ; depth-- {
		dirOf := func(name string) string {
			parts := strings.Split(name, "/")
			return strings.Join(parts[:max(2, min(depth+1, len(parts)-1))], "/")
		}
		isGroup := map[string]bool{}
		for _, name := range files {
			isGroup[dirOf(name)] = true
		}
		groups := map[string][]string{}
		for _, name := range files {
			outermost := dirOf(name)
			for dir := outermost; len(dir) > 1; dir = path.Dir(dir) {
				if isGroup[dir] {
					outermost = dir
				}
			}
			groups[outermost] = append(groups[outermost], name)
		}
		if len(groups) <= maxGroups || depth == 1 {
			return groups
		}
	}
}

// recheckWritten fails if a container has files now that the plan has not accounted for.
func (p *planner) recheckWritten(ctx context.Context, c container, planned map[string]bool) error {
	changes, err := p.site.changes(ctx, c)
	if err != nil {
		return fmt.Errorf("list the files that %s has written: %w", c.service(), err)
	}
	chosen := p.choices.chosenPaths(c.service())
	for _, name := range ownFiles(c, changes) {
		if !planned[name] && !filekind.IsScratch(name) && !filekind.IsScratch(name+"/") && !filekind.IsWithinAny(chosen, name) {
			return errOutdated(name + " of " + c.service())
		}
	}
	return nil
}
