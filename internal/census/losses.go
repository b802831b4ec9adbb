package census

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"waypoint/internal/amount"
)

const (
	// A loss is large if it takes more than half of the rows or files, and at least minLost of them.
	minLost = 10
	// A loss is also large if it takes nine tenths of the bytes, and at least minLostBytes.
	minLostBytes = 1 << 20
)

// Census has the items of a workspace.
type Census struct{ items map[itemID]Item }

type itemID struct {
	kind Kind
	key  string
}

// Add adds items. Of a volume that several apps mount, the first count stays.
func (c *Census) Add(items ...Item) {
	if c.items == nil {
		c.items = map[itemID]Item{}
	}
	for _, i := range items {
		if !c.Has(i.Kind, i.Key) {
			c.items[itemID{i.Kind, i.Key}] = i
		}
	}
}

// Has reports whether an item was added.
func (c *Census) Has(kind Kind, key string) bool {
	_, isKnown := c.items[itemID{kind, key}]
	return isKnown
}

// Remove removes an item, if it was added.
func (c *Census) Remove(kind Kind, key string) { delete(c.items, itemID{kind, key}) }

// Of returns the items of a kind in the order of their keys, in which a directory comes before those in it.
func (c *Census) Of(kind Kind) []Item {
	items := slices.DeleteFunc(slices.Collect(maps.Values(c.items)), func(i Item) bool { return i.Kind != kind })
	slices.SortFunc(items, func(a, b Item) int { return strings.Compare(a.Key, b.Key) })
	return items
}

// Totals says how much of the first count can be compared with the second, such as "120 files and 471 rows".
func Totals(before, after *Census) string {
	var files, rows int64
	for _, c := range changes(before, after, Directory) {
		if c.Key == c.Scope {
			files += c.Count
		}
	}
	for _, c := range changes(before, after, Table) {
		rows += c.Count
	}
	return amount.Count(int(files), "file") + " and " + amount.Count(int(rows), "row")
}

// Gaps names what cannot be compared between two counts.
func Gaps(before, after *Census) (gaps []string) {
	for _, i := range slices.Concat(before.Of(Uncounted), after.Of(Uncounted)) {
		gaps = append(gaps, i.Title)
	}
	for _, i := range before.Of(Scope) {
		if !after.Has(Scope, i.Key) && !after.Has(Uncounted, i.Key) {
			gaps = append(gaps, i.Title+" (it is out of reach after the update)")
		}
	}
	slices.Sort(gaps)
	return slices.Compact(gaps)
}

// change is what has become of an item. Its own figures are those from before.
type change struct {
	Item
	countAfter, bytesAfter int64
}

func (c change) lost() int64 { return c.Count - c.countAfter }

func (c change) hasLostMany() bool { return c.lost() >= minLost && 2*c.lost() > c.Count }

func (c change) lostBytes() int64 { return c.Bytes - c.bytesAfter }

func (c change) hasLostBytes() bool {
	return c.lostBytes() >= minLostBytes && 10*c.bytesAfter < c.Bytes
}

// hasMostOf reports whether a directory has nearly all of the loss of one above it.
func (c change) hasMostOf(parent change) bool {
	if parent.hasLostMany() {
		return isAbout(c.lost(), parent.lost())
	}
	return isAbout(c.lostBytes(), parent.lostBytes())
}

func (c change) String() string {
	switch {
	case c.Kind != Directory:
		return fmt.Sprintf("%s has %s instead of %d", c.Title, amount.Count(int(c.countAfter), "row"), c.Count)
	case c.hasLostMany():
		return fmt.Sprintf("%s has %s instead of %d", c.Title, amount.Count(int(c.countAfter), "file"), c.Count)
	}
	return fmt.Sprintf("%s has %s instead of %s", c.Title, amount.Bytes(uint64(c.bytesAfter)), amount.Bytes(uint64(c.Bytes)))
}

// Losses describes the large losses between two counts. Those that something explains are ignored, with the reason.
func Losses(before, after *Census) (losses, ignored []string) {
	for _, t := range judgeTables(tablesOf(before, after)) {
		if t.excuse == "" {
			losses = append(losses, t.String())
		} else {
			ignored = append(ignored, t.String()+", but "+t.excuse)
		}
	}

	lost, moved := lostDirectories(changes(before, after, Directory))
	for _, c := range lost {
		losses = append(losses, c.String())
	}
	for _, c := range moved {
		ignored = append(ignored, c.String()+", but they seem to have moved")
	}
	return losses, ignored
}

// changes returns one for each item of a kind that either count has, and that both could have had.
func changes(before, after *Census, kind Kind) (all []change) {
	unknown := slices.Concat(before.Of(Uncounted), after.Of(Uncounted))
	folded := slices.Concat(before.Of(Folded), after.Of(Folded))
	either := &Census{}
	either.Add(slices.Concat(before.Of(kind), after.Of(kind))...)
	for _, i := range either.Of(kind) {
		isUnknown := slices.ContainsFunc(unknown, func(u Item) bool { return strings.HasPrefix(i.Key, u.Key) })
		isFolded := kind == Directory && slices.ContainsFunc(folded, func(f Item) bool { return isBelow(i, f) })
		if !after.Has(Scope, i.Scope) || isUnknown || isFolded {
			continue
		}
		old, now := before.items[itemID{kind, i.Key}], after.items[itemID{kind, i.Key}]
		i.Count, i.Bytes = old.Count, old.Bytes
		all = append(all, change{i, now.Count, now.Bytes})
	}
	return all
}

func isBelow(i, dir Item) bool { return i.Key != dir.Key && strings.HasPrefix(i.Key, dir.Key) }

// isAbout reports whether a gain is within a tenth of a loss.
func isAbout(gained, lost int64) bool { return gained > 0 && isSmall(gained-lost, lost) }

// isSmall reports whether a difference is at most a tenth of a loss.
func isSmall(difference, lost int64) bool { return 10*max(difference, -difference) <= lost }

// lostDirectories names the deepest directory that has most of a loss, and apart from these the ones that were moved.
func lostDirectories(all []change) (lost, moved []change) {
	for _, c := range all {
		isBelowAny := func(others []change) int {
			return slices.IndexFunc(others, func(other change) bool { return isBelow(c.Item, other.Item) })
		}
		if !(c.hasLostMany() || c.hasLostBytes()) || isBelowAny(moved) >= 0 {
			continue
		}
		switch parent := isBelowAny(lost); {
		case hasMoved(c, all):
			moved = append(moved, c)
		case parent < 0:
			lost = append(lost, c)
		case c.hasMostOf(lost[parent]):
			lost[parent] = c
		}
	}
	return lost, moved
}

// hasMoved reports whether another directory has gained about as many files and bytes as one has lost, or whether its whole
// volume has hardly changed.
func hasMoved(c change, all []change) bool {
	return slices.ContainsFunc(all, func(other change) bool {
		if other.Key == c.Scope && other.Key != c.Key {
			return isSmall(other.lost(), c.lost()) && isSmall(other.lostBytes(), c.lostBytes())
		}
		return isAbout(-other.lost(), c.lost()) && (c.lostBytes() == 0 || isAbout(-other.lostBytes(), c.lostBytes()))
	})
}
