package databases

import (
	"strings"
	"testing"

	"waypoint/api/apppb"
	"waypoint/api/databasepb"
	"waypoint/runner/projectfile"
)

// workspaceWith returns databases whose IDs are their names. Those that begin with "cache" are of Redis.
func workspaceWith(names ...string) (list []*databasepb.Status) {
	for _, name := range names {
		list = append(list, &databasepb.Status{Database: &databasepb.Database{Id: name, App: &apppb.Ref{App: name}, Spec: &databasepb.Spec{Engine: engineOf(name)}}})
	}
	return list
}

func engineOf(name string) string {
	if strings.HasPrefix(name, "cache") {
		return "redis"
	}
	return "postgres"
}

// parseUses reads words such as "DATABASE_URL=db". A variable that is set for the app ends with "!".
func parseUses(text string) (list uses) {
	for word := range strings.FieldsSeq(text) {
		word, overrides := strings.CutSuffix(word, "!")
		variable, id, _ := strings.Cut(word, "=")
		list = append(list, &databasepb.Use{Variable: variable, DatabaseId: id, Overrides: overrides})
	}
	return list
}

func describeMove(m *move) string {
	if m == nil {
		return ""
	}
	return m.from.Name() + ">" + m.to.Name()
}

func TestBlocksThatMoveAnApp(t *testing.T) {
	for _, c := range []struct{ name, present, blocks, own, want string }{
		{"nothing has changed", "DATABASE_URL=db REDIS_URL=cache", "db cache", "", ""},
		{"its first database", "PORT=", "new", "", ""},
		{"one more database", "DATABASE_URL=db", "db new", "", ""},
		{"another engine instead", "DATABASE_URL=db", "cache-new", "", ""},
		{"a renamed block", "DATABASE_URL=db", "new", "", "db>"},
		{"a new block before the old one", "DATABASE_URL=db", "new db", "", "db>"},
		{"blocks in another order", "DATABASE_URL=db STATS_DATABASE_URL=stats", "stats db", "", "db>stats"},
		{"a renamed block with a variable of its name", "DATABASE_URL=db STATS_DATABASE_URL=stats", "db new", "", "stats>"},
		{"from elsewhere, or a destroyed one", "DATABASE_URL=", "db", "", ">db"},
		{"the config block sets the variable", "DATABASE_URL=", "new", "DATABASE_URL", ""},
		{"config set overrides the variable", "DATABASE_URL=!", "new", "", ""},
	} {
		var blocks []*projectfile.Database
		for name := range strings.FieldsSeq(c.blocks) {
			blocks = append(blocks, &projectfile.Database{Name: name, Use: &projectfile.Use{Plugin: engineOf(name)}})
		}
		got := ""
		for _, block := range blocks {
			app := &projectfile.App{Env: map[string]string{c.own: "a value"}}
			got += describeMove(moveTo(block, blocks, app, parseUses(c.present), workspaceWith("db", "stats", "cache")))
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestRollbacksThatMoveAnApp(t *testing.T) {
	for _, c := range []struct{ name, serving, older, want string }{
		{"the same database", "URL=db PORT=", "URL=db PORT=", ""},
		{"from before the database", "URL=db", "", ""},
		{"another engine", "URL=db", "REDIS_URL=cache", ""},
		{"another variable", "URL=db", "OLD_URL=db", ""},
		{"another database", "URL=db", "URL=stats", "db>stats"},
		{"another database and variable", "URL=db", "OLD_URL=stats", "db>stats"},
		{"from before the import", "URL=db", "URL= NEW_URL=db", "db>"},
		{"from before the export", "URL=", "URL=db", ">db"},
	} {
		if got := describeMove(moveBetween(parseUses(c.serving), parseUses(c.older), workspaceWith("db", "stats", "cache"))); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestAFormerDatabaseGetsAFreeAndValidName(t *testing.T) {
	for length := 1; length <= projectfile.MaxDatabaseName; length++ {
		name := strings.Repeat("a", length)
		taken := workspaceWith(name)
		for range 12 {
			free := freeName(name, taken)
			if !projectfile.ValidDatabaseName(free) || withName(taken, free) != nil {
				t.Fatalf("the name %q for %s is invalid or taken", free, name)
			}
			taken = append(taken, workspaceWith(free)...)
		}
	}
}
