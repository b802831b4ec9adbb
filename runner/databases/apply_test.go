package databases_test

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/runner/databases"
	"waypoint/runner/projectfile"
	"waypoint/test/must"
)

// load returns the databases of a file with these blocks, from line 2, or the first mistake.
func load(t *testing.T, blocks string) ([]*projectfile.Database, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), projectfile.FileName)
	must.NoError(t, os.WriteFile(path, []byte("project = \"p\"\n"+blocks+"\napp \"web\" {}\n"), 0o600))
	project, err := projectfile.LoadProject(path, projectfile.Options{})
	if err != nil {
		return nil, err
	}
	for _, block := range project.Databases {
		if _, _, err := databases.Describe(block); err != nil {
			return nil, err
		}
	}
	return project.Databases, nil
}

func block(name, use, rest string) string {
	return "database \"" + name + "\" {\nuse \"postgres\" {\n" + use + "\n}\n" + rest + "\n}\n"
}

func TestMistakesAreFoundBeforeAnythingRuns(t *testing.T) {
	for text, want := range map[string]string{
		block("My_DB", "", ""):                                                       "lower-case letters",
		block("web", "", ""):                                                         "an app or a database named",
		block("db", "", "") + block("db", "", ""):                                    "an app or a database named",
		`database "db" {}`:                                                           "Missing use block",
		"database \"db\" {\nuse \"oracle\" {}\n}":                                    `no database engine "oracle"`,
		block("db", `version = "12"`, ""):                                            "14 or newer",
		block("db", `version = "17-alpine"`, ""):                                     "with Debian",
		block("db", "version = \"17\"\nimage = \"x\"", ""):                           "not both",
		block("db", `verison = "17"`, ""):                                            `Did you mean "version"`,
		block("db", `parameters = { fsync = "off" }`, ""):                            "fsync cannot be changed",
		block("db", `parameters = { FSYNC = "off" }`, ""):                            "in lower case",
		block("db", `extensions = ["pgvector"]`, ""):                                 `called "vector"`,
		block("db", `extensions = ["a'; b"]`, ""):                                    "as in CREATE EXTENSION",
		block("db", "", "members = 2"):                                               "1 or 3 members",
		block("db", "", `variable = "A B"`):                                          "environment variable",
		block("db", "", `resources = { memory = "much" }`):                           "must be a size",
		block("db", "", `backup { password = "long enough for it" }`):                "Only backups in a bucket",
		block("db", "", "backup {\nto = \"s3://b\"\nendpoint = \"http://minio\"\n}"): "needs an endpoint with https",
	} {
		if _, err := load(t, text); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "waypoint.hcl:") {
			t.Errorf("%s: got %v, want %q with a position", text, err, want)
		}
	}
}

func TestEachDatabaseHasAVariableOfItsOwn(t *testing.T) {
	list, err := load(t, block("db", "", "")+block("old-shop", "version = 16", "")+block("stats", "", `variable = "STATS"`))
	must.NoError(t, err)
	want := map[string]string{"db": "DATABASE_URL", "old-shop": "OLD_SHOP_DATABASE_URL", "stats": "STATS"}
	if got := databases.Variables(list); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
