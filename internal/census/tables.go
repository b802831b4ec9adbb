package census

import (
	"cmp"
	"slices"
	"strings"
	"unicode"
)

// This file tells the rows that have moved from those that are lost.

// commonColumns are in so many tables that they show no kinship.
const commonColumns = "id name title type status value key created updated created_at updated_at createdat updatedat deleted_at"

// table is the change of a table, with what shows where its rows may have gone.
type table struct {
	change
	name    string   // see stem
	columns []string // before and after; nil if they are not known

	// excuse says why its loss is none. It is empty if nothing does.
	excuse string
	// isClaimed says that its gain excuses a loss already.
	isClaimed bool
}

func tablesOf(before, after *Census) (all []*table) {
	for _, c := range slices.Concat(changes(before, after, Table), changes(before, after, DisposableTable)) {
		id := itemID{Columns, c.Key}
		t := &table{change: c, name: stem(c.Key[strings.LastIndexAny(c.Key, "/.")+1:])}
		if known := before.items[id].Title + " " + after.items[id].Title; known != " " {
			t.columns = slices.Compact(slices.Sorted(strings.FieldsSeq(strings.ToLower(known))))
		}
		all = append(all, t)
	}
	return all
}

// stem reduces "Entries", "entry" and "entry_id" to "entr", and "order_items" to "orderitem".
func stem(name string) string {
	name = strings.ToLower(strings.TrimSuffix(strings.TrimSuffix(name, "_id"), "Id"))
	name = strings.Join(strings.FieldsFunc(name, func(r rune) bool { return !unicode.IsLetter(r) }), "")
	for _, ending := range []string{"ies", "es", "s", "y", "e"} {
		if short, has := strings.CutSuffix(name, ending); has {
			return short
		}
	}
	return name
}

// mayHaveRowsOf reports whether a table looks like a place for the rows of another one: it has half of that one's own
// columns, or is named after it. An entrypoint of release 0.6 names no columns, and then any table may.
func (t *table) mayHaveRowsOf(old *table) bool {
	if t.columns == nil || old.columns == nil {
		return true
	}

	own := slices.DeleteFunc(slices.Clone(old.columns), func(c string) bool { return slices.Contains(strings.Fields(commonColumns), c) })
	if len(own) == 0 {
		own = old.columns
	}
	missing := slices.DeleteFunc(slices.Clone(own), func(c string) bool { return slices.Contains(t.columns, c) })
	return 2*len(missing) <= len(own) || (old.name != "" && strings.HasPrefix(t.name, old.name))
}

// belongsTo reports whether a column is named as a reference to another table.
func (t *table) belongsTo(parent *table) bool {
	return t != parent && slices.ContainsFunc(t.columns, func(column string) bool {
		return strings.HasSuffix(column, "id") && stem(strings.TrimSuffix(column, "id")) == parent.name
	})
}

// judgeTables returns the tables that have lost many rows, the largest loss first. Those that were renamed, merged or
// split have an excuse.
func judgeTables(all []*table) []*table {
	losers := slices.DeleteFunc(slices.Clone(all), func(t *table) bool { return t.Kind != Table || t.lost() < minLost })
	isSame := func(gained, lost int64) bool { return gained == lost }
	for _, matches := range []func(gained, lost int64) bool{isSame, isAbout} {
		for _, gainer := range all {
			for _, loser := range losers {
				excuseByMove([]*table{loser}, []*table{gainer}, matches)
			}
		}
	}
	for _, t := range all {
		excuseByMove(losers, []*table{t}, isAbout)
		excuseByMove([]*table{t}, all, isAbout)
	}

	for _, t := range all {
		if t.excuse == "" {
			t.excuse = excuseByKind(t, losers)
		}
	}
	large := slices.DeleteFunc(all, func(t *table) bool { return !t.hasLostMany() })
	slices.SortStableFunc(large, func(a, b *table) int { return cmp.Compare(b.lost(), a.lost()) })
	return large
}

// excuseByMove excuses those of some tables whose kin among others have gained as many rows as they have lost together.
func excuseByMove(from, to []*table, matches func(gained, lost int64) bool) {
	var losers, gainers []*table
	var lost, gained int64
	for _, loser := range from {
		for _, gainer := range to {
			if loser.excuse != "" || loser.lost() < minLost || gainer.isClaimed || gainer.lost() >= 0 || !gainer.mayHaveRowsOf(loser) {
				continue
			}
			if !slices.Contains(losers, loser) {
				losers, lost = append(losers, loser), lost+loser.lost()
			}
			if !slices.Contains(gainers, gainer) {
				gainers, gained = append(gainers, gainer), gained-gainer.lost()
			}
		}
	}
	if len(losers) == 0 || !matches(gained, lost) {
		return
	}

	for _, gainer := range gainers {
		gainer.isClaimed = true
	}
	for _, loser := range losers {
		loser.excuse = "they seem to have moved to " + gainers[0].Title
	}
}

// excuseByKind excuses a disposable table, and the attachments of rows that have left a table which still has others.
// A parent that is empty may just have been rebuilt, which deletes its children by accident.
func excuseByKind(t *table, losers []*table) string {
	if t.Kind == DisposableTable {
		return "its name marks it as disposable"
	}
	for _, parent := range losers {
		if parent.excuse != "" && parent.countAfter > 0 && t.belongsTo(parent) {
			return "they seem to belong to the rows that have left " + parent.Title
		}
	}
	return ""
}
