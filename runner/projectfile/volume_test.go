package projectfile_test

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/backuppb"
	"waypoint/runner/projectfile"
	"waypoint/test/must"
)

// loadBackups loads a project whose app has this body, which begins in line 3.
func loadBackups(t *testing.T, body string, options projectfile.Options) (*projectfile.Project, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), projectfile.FileName)
	must.NoError(t, os.WriteFile(path, []byte("project = \"p\"\napp \"web\" {\n"+body+"\n}\n"), 0o600))
	return projectfile.LoadProject(path, options)
}

func TestBackupBlocksHaveDefaults(t *testing.T) {
	p, err := loadBackups(t, `backup { volume = "a" }
		backup { volume = "b" }
		workspace "default" {
			backup {
				volume = "b"
				to     = "s3://acme/shop/files/"
				every  = "90m"
				keep   = "1d12h"
			}
		}`, projectfile.Options{Environ: []string{"AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=hush"}})
	must.NoError(t, err)
	got := p.Apps[0].Backups
	if len(got) != 2 || got[0].Every != 24*time.Hour || got[0].Keep != 14*24*time.Hour || proto.Size(got[0].Store) > 0 {
		t.Fatalf("got %+v", got)
	}
	want := &backuppb.Store{Bucket: "acme", Path: "shop/files", Endpoint: "https://s3.us-east-1.amazonaws.com", Region: "us-east-1", AccessKeyId: "id", SecretAccessKey: "hush"}
	if b := got[1]; b.Every != 90*time.Minute || b.Keep != 36*time.Hour || !proto.Equal(b.Store, want) {
		t.Errorf("got %+v", b)
	}
	if !slices.Contains(slices.Collect(maps.Values(p.Secrets)), "hush") {
		t.Errorf("the key is not among the secrets: %v", p.Secrets)
	}
}

func TestMistakesInBackupBlocksHavePositions(t *testing.T) {
	const to = "\nto = \"s3://b\""
	for attributes, want := range map[string]string{
		`every = "1y"`:                     "5,9: Invalid duration",
		`every = "10s"`:                    "5,9: Invalid duration",
		`keep = "1h"`:                      `5,8: Invalid duration: "keep" must be at least`,
		`to = "https://host/b"`:            "5,6: Invalid store",
		`to = "s3://b/../c"`:               "5,6: Invalid store",
		`endpoint = "host:9000"` + to:      "5,12: Invalid endpoint",
		`endpoint = "https://host/b"` + to: "5,12: Invalid endpoint",
		`ca = "ca.pem"` + to:               "5,6: Invalid certificate",
		`access_key_id = "id"` + to:        "3,1: Incomplete key",
		`region = "eu-west-1"`:             "3,1: Missing bucket",
		`password = "short"`:               "5,12: Password too short",
		"}\nbackup {\nvolume = \"a\"":      "7,10: Duplicate backup",
	} {
		_, err := loadBackups(t, "backup {\nvolume = \"a\"\n"+attributes+"\n}", projectfile.Options{})
		if err == nil || !strings.Contains(err.Error(), "waypoint.hcl:"+want) {
			t.Errorf("%s: got %v, want %s", attributes, err, want)
		}
	}
}

func TestBackupBlocksKnowWhereTheirKeyIsFrom(t *testing.T) {
	const own = "access_key_id = \"id\"\nsecret_access_key = \"hush\""
	for _, c := range []struct {
		attributes, environ string
		want                projectfile.KeySource
	}{
		{own, "AWS_ACCESS_KEY_ID=ASIA1 AWS_SESSION_TOKEN=t", projectfile.KeyInBlock},
		{"", "AWS_ACCESS_KEY_ID=AKIA1 AWS_SESSION_TOKEN=", projectfile.KeyInEnvironment},
		{"", "AWS_ACCESS_KEY_ID=minio AWS_SESSION_TOKEN=t", projectfile.KeyIsTemporary},
		{"", "AWS_ACCESS_KEY_ID=ASIA1", projectfile.KeyIsTemporary},
	} {
		p, err := loadBackups(t, "backup {\nvolume = \"a\"\nto = \"s3://b\"\n"+c.attributes+"\n}", projectfile.Options{Environ: strings.Fields(c.environ)})
		must.NoError(t, err)
		if got := p.Apps[0].Backups[0].KeySource; got != c.want {
			t.Errorf("%q with %s: got source %d, want %d", c.attributes, c.environ, got, c.want)
		}
	}
}

func TestDataCanBeLeftOutUnlessABlockBacksItUp(t *testing.T) {
	const leftOut = `
		}
		volume "cache" { backup = false }
		database "db" {
			use "redis" {}
			backup = false
	`
	p, err := loadBackups(t, leftOut+`backup { every = "2h" }`, projectfile.Options{})
	must.NoError(t, err)
	if db := p.Databases[0]; !p.Volumes[0].NoBackup || !db.NoBackup || db.Backup.Every != 2*time.Hour {
		t.Errorf("got %+v and %+v", p.Volumes[0], db)
	}
	for _, body := range []string{`backup { volume = "cache" }` + leftOut, leftOut + `backup { to = "s3://acme" }`} {
		if _, err := loadBackups(t, body, projectfile.Options{}); err == nil || !strings.Contains(err.Error(), "Conflicting backup") {
			t.Errorf("%s: %v", body, err)
		}
	}
}
