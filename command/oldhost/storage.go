package oldhost

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"
)

var (
	// ofMachine matches the paths that tell a container about its machine, and so are not copied.
	ofMachine = regexp.MustCompile(`^/(|etc|var/log|var/lib/docker|etc/(localtime|timezone|machine-id|ssl/certs))$|` +
		`^/(dev|proc|sys|run|var/run|lib/modules|usr/share/zoneinfo|var/lib/docker/containers)(/|$)`)
	anonymous = regexp.MustCompile(`^[0-9a-f]{64}$`)
	notWord   = regexp.MustCompile(`\W+`)
)

// Source is what a new volume gets.
type Source struct {
	Dir string
	// File is the only file of Dir that is copied, or empty.
	File string
	// Container is the ID of the container that has Dir. It is empty for a directory of the old host.
	Container string
}

func (s Source) String() string { return path.Join(s.Dir, s.File) }

// origin is where the files of a mount are.
type origin struct {
	name     string // of the volume, or the source of the bind
	path     string // without symbolic links
	kind     string // as for "find -type"
	volume   string // the name that a directory's volume should have
	bytes    int64  // 0 if it is unknown
	isEmpty  bool
	changed  time.Time
	obstacle string // why the files cannot be copied
	// writableSince is when the first container was made that may write there. It is zero if none may.
	writableSince time.Time
	isTaken       bool
	place         place
}

// describe says what becomes of the files.
func (o *origin) describe() string {
	name := anonymous.ReplaceAllString(o.name, "an anonymous volume")
	switch {
	case o.place.volume != "":
		return name + " goes to the volume " + o.place.volume
	case o.writableSince.IsZero():
		return name + " becomes " + o.place.bind
	}
	return name + " becomes " + o.place.bind + "; if the app changes this file, -take keeps it in a volume"
}

// key is the same for all mounts of a volume or of a path.
func (m mount) key() string { return cmp.Or(m.Name, m.Source) }

// isOfSite reports whether a mount may have files of the site.
func (m mount) isOfSite() bool {
	return m.Type != "tmpfs" && (m.Type != "bind" || !ofMachine.MatchString(m.Source))
}

// planStorage decides what becomes of all that the containers mount.
func (p *planner) planStorage(ctx context.Context, containers []container) error {
	if err := p.planSecrets(ctx); err != nil {
		return err
	}
	for _, c := range containers {
		for _, m := range c.Mounts {
			if err := p.addOrigin(ctx, c, m); err != nil {
				return fmt.Errorf("read %s of %s: %w", m.Destination, c.service(), err)
			}
		}
	}
	// A directory comes before all that is in it.
	byPath := func(a, b *origin) int { return cmp.Or(cmp.Compare(a.path, b.path), cmp.Compare(a.name, b.name)) }
	for _, o := range slices.SortedFunc(maps.Values(p.origins), byPath) {
		if err := p.choosePlace(ctx, o); err != nil {
			return fmt.Errorf("read %s: %w", o.name, err)
		}
	}
	return nil
}

func (p *planner) addOrigin(ctx context.Context, c container, m mount) (err error) {
	if !m.isOfSite() || slices.Contains(p.choices.Leave, mountItem(c, m).ID) {
		return nil
	}
	o := p.origins[m.key()]
	if o == nil {
		o, err = p.locate(ctx, c, m)
		if err != nil {
			return err
		}
		p.origins[m.key()] = o
	}
	o.isTaken = o.isTaken || p.isTaken(mountItem(c, m))
	if m.RW && (o.writableSince.IsZero() || c.Created.Before(o.writableSince)) {
		o.writableSince = c.Created
	}
	return nil
}

// locateScript prints nothing for a missing path. It gives up on the size of a huge directory.
const locateScript = `[ -e "$1" ] || exit 0
	real=$(realpath -e "$1")
	size=$(timeout 30 du --summarize --bytes "$real" 2>/dev/null | awk 'NR == 1 { print $1 }')
	find "$real" -maxdepth 0 \( -empty -printf true -o -printf false \) -printf " ${size:-0} %y %T@\n%p"`

func (p *planner) locate(ctx context.Context, c container, m mount) (*origin, error) {
	o := &origin{name: m.key(), path: m.Source}
	o.volume = fmt.Sprintf("dir-%.40s", notWord.ReplaceAllString(path.Base(m.Source), "_"))
	if m.Type == "volume" {
		if err := p.locateVolume(ctx, o); err != nil || o.obstacle != "" {
			return o, err
		}
	}
	if anonymous.MatchString(o.volume) {
		o.volume = notWord.ReplaceAllString(c.service()+m.Destination, "-")
	}
	text, err := p.site.Shell.Run(ctx, locateScript, o.path)
	if err != nil || text == "" {
		o.obstacle = o.path + " no longer exists on the old host: put it back"
		return o, err
	}
	var seconds, nanoseconds int64
	_, err = fmt.Sscanf(text, "%t %d %s %d.%9d", &o.isEmpty, &o.bytes, &o.kind, &seconds, &nanoseconds)
	o.changed = time.Unix(seconds, nanoseconds)
	_, o.path, _ = strings.Cut(text, "\n")
	return o, err
}

func (p *planner) locateVolume(ctx context.Context, o *origin) error {
	var volumes [1]struct {
		Driver, Mountpoint string
		Labels, Options    map[string]string
	}
	if err := p.site.inspect(ctx, &volumes, "volume", o.name); err != nil {
		return err
	}
	v := volumes[0]
	o.volume = cmp.Or(v.Labels[label+"volume"], o.name)
	// The engine shows the files of a volume with options only while a container runs.
	switch {
	case slices.Contains(strings.Split(v.Options["o"], ","), "bind"):
		o.path = v.Options["device"]
	case v.Driver != "local" || v.Options["device"] != "":
		o.obstacle = "volume " + o.name + " has a driver or a device: mount its files on the old host, and bind that directory"
	default:
		o.path = v.Mountpoint
	}
	return nil
}

// choosePlace decides where the new project has the files. Sockets and devices get no place.
func (p *planner) choosePlace(ctx context.Context, o *origin) (err error) {
	shared, isShared := p.findInVolumes(o)
	switch {
	case o.kind != "d" && o.kind != "f":
	case isShared:
		o.place = shared
	case o.kind == "d":
		o.place.volume = unusedName(p.Volumes, o.volume)
		p.Volumes[o.place.volume] = Source{Dir: o.path}
	case p.secrets[o.name] != "" && o.writableSince.IsZero():
		o.place.bind = p.secrets[o.name]
	default:
		o.place, err = p.placeFile(ctx, o)
	}
	return err
}

// findInVolumes returns the place of files that a planned volume has already.
func (p *planner) findInVolumes(o *origin) (place, bool) {
	for name, outer := range p.Volumes {
		inner, isInside := strings.CutPrefix(o.path, outer.String()+"/")
		dir, isBound := strings.CutPrefix(name, "dir-")
		switch {
		case o.path == outer.String():
			return place{volume: name, subpath: outer.File}, true
		case isInside && isBound && o.kind == "d":
			// The platform finds this in the volume of the outer directory.
			return place{volume: name, bind: "./" + dir + "/" + inner}, true
		case isInside:
			return place{volume: name, subpath: inner}, true
		}
	}
	return place{}, false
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

// planUnmounted accounts for the project's data that no moving service mounts.
func (p *planner) planUnmounted(ctx context.Context, all, moving []container) error {
	names, err := p.site.Shell.Run(ctx, `docker volume ls --quiet --filter "label=$1"`, label+"project="+p.site.Project)
	if err != nil {
		return fmt.Errorf("list the volumes: %w", err)
	}
	var nobody container
	for _, name := range strings.Fields(names) {
		nobody.Mounts = append(nobody.Mounts, mount{Type: "volume", Name: name, RW: true})
	}
	isSeen := map[string]bool{}
	for i, c := range slices.Concat(moving, all, []container{nobody}) {
		for _, m := range c.Mounts {
			if i < len(moving) {
				isSeen[m.key()] = true
			}
			if isSeen[m.key()] || !m.isOfSite() || !m.RW {
				continue
			}
			isSeen[m.key()] = true
			if err := p.planVolume(ctx, c, m); err != nil {
				return fmt.Errorf("read %s: %w", m.key(), err)
			}
		}
	}
	return nil
}

func (p *planner) planVolume(ctx context.Context, c container, m mount) error {
	item := newItem(KindVolume, m.key())
	if p.leaveIfChosen(item) {
		return nil
	}
	o, err := p.locate(ctx, c, m)
	if err != nil {
		return err
	}
	item.Bytes = o.bytes
	_, isShared := p.findInVolumes(o)
	o.isTaken = p.isTaken(item)
	switch {
	case o.obstacle != "":
		p.account(item, Open, "%s", o.obstacle)
	case o.isEmpty || (o.kind != "d" && o.kind != "f"):
		p.account(item, Left, "it has no data")
	case o.isTaken || isShared:
		err = p.choosePlace(ctx, o)
		p.isCopied[o.place.volume] = true
		p.account(item, Moves, "%s", o.describe())
	default:
		p.account(item, Open, "it has files, but no service that moves mounts it; -take copies it to a volume")
	}
	return err
}

// declareVolumes writes the volumes to the new file. Those that the user has edited out of it are then not copied.
func (p *planner) declareVolumes() {
	old, declared := section(p.doc, "volumes"), mapping{}
	p.doc["volumes"] = declared
	for name := range p.Volumes {
		settings := section(old, name)
		maps.DeleteFunc(settings, func(key string, _ any) bool { return key != "x-waypoint" })
		declared[name] = settings
	}
	maps.DeleteFunc(p.Volumes, func(name string, _ Source) bool { return !p.isCopied[name] })
}
