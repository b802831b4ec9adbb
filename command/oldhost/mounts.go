package oldhost

import (
	"cmp"
	"fmt"
	"path"
	"strings"
)

// place is what the new project mounts.
type place struct {
	volume, subpath string
	// bind is the source of a bind, which is mounted instead of the volume if it is set.
	bind string
}

// mountAt returns an item for the volumes of a service.
func (at place) mountAt(target string, isWritable bool) any {
	if at.subpath != "" {
		return mapping{
			"type": "volume", "source": at.volume, "target": literal(target), "read_only": !isWritable,
			"volume": mapping{"subpath": literal(at.subpath)},
		}
	}
	item := cmp.Or(at.bind, at.volume) + ":" + target
	if !isWritable {
		item += ":ro"
	}
	return literal(item)
}

func mountItem(c container, m mount) Item { return newItem(KindMount, c.service(), m.Destination) }

// planMounts returns all that a container mounts, also what its image declares.
func (p *planner) planMounts(service mapping, c container) (items []any) {
	declared := map[string]mapping{}
	list, _ := service["volumes"].([]any)
	for _, item := range list {
		long, _ := item.(mapping)
		declared[path.Clean(fmt.Sprint(long["target"]))] = long
		if long["type"] == "tmpfs" {
			items = append(items, long)
		}
	}
	for _, m := range c.Mounts {
		item := mountItem(c, m)
		o := p.origins[m.key()]
		switch {
		case m.Type == "tmpfs":
			p.account(item, Left, "it is in memory, and starts empty")
		case p.secrets[m.Source] != "" && declared[m.Destination] == nil:
			p.account(item, Moves, "%s becomes %s", m.Source, p.secrets[m.Source])
		case p.leaveIfChosen(item):
		case o != nil && o.obstacle != "":
			p.account(item, Open, "%s", o.obstacle)
		case o == nil || o.place == place{}:
			p.account(item, Left, "%s belongs to the machine, so the app gets that of its new machine", m.Source)
			items = append(items, place{bind: m.Source}.mountAt(m.Destination, m.RW))
		default:
			at := o.place
			if subpath, _ := section(declared[m.Destination], "volume")["subpath"].(string); subpath != "" {
				at.subpath = path.Join(at.subpath, subpath)
			}
			item.Bytes = o.bytes
			p.accountMounted(item, c.service(), m.Destination, at, o.describe())
			items = append(items, at.mountAt(m.Destination, m.RW))
		}
	}
	return items
}

// accountMounted accounts for an item that the new file mounts, unless the user has edited that mount.
func (p *planner) accountMounted(item Item, service, target string, at place, detail string) {
	present, isKept := p.editedSource(service, target, cmp.Or(at.bind, at.volume))
	switch {
	case isKept:
		p.isCopied[at.volume] = true
		p.account(item, Moves, "%s", detail)
	case present == "" || path.IsAbs(present) || at.volume == "":
		p.account(item, Left, "you have taken it out of compose.yaml")
	default:
		p.account(item, Open, "compose.yaml has %s there, which would start without the data: mount %s again",
			present, cmp.Or(at.bind, at.volume))
	}
}

// editedSource returns what the user's files mount at a path, and whether any of their services may still mount source.
func (p *planner) editedSource(service, target, source string) (present string, isKept bool) {
	if p.edited == nil {
		return "", true
	}
	for _, doc := range []mapping{p.edited, p.override} {
		isKept = isKept || doc["include"] != nil
		for name := range section(doc, "services") {
			attributes := section(section(doc, "services"), name)
			isKept = isKept || attributes["extends"] != nil
			items, _ := attributes["volumes"].([]any)
			for _, item := range items {
				from, to := parseMount(item)
				isKept = isKept || from == literal(source)
				if name == service && path.Clean(to) == literal(target) {
					present = from
				}
			}
		}
	}
	return present, isKept
}

// parseMount reads an item of a service's volumes, in the short or the long syntax.
func parseMount(item any) (source, target string) {
	if long, isLong := item.(mapping); isLong {
		source, _ = long["source"].(string)
		target, _ = long["target"].(string)
		return source, target
	}
	source, rest, _ := strings.Cut(fmt.Sprint(item), ":")
	target, _, _ = strings.Cut(rest, ":")
	return source, target
}
