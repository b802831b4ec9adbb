package compose_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"waypoint/database/postgres"
	"waypoint/database/redis"
	"waypoint/runner/databases"
	"waypoint/runner/projectfile"
	"waypoint/runner/projectfile/compose"
	"waypoint/test/must"
)

// withDatabases returns the project that "init -databases" writes, and its warnings.
func withDatabases(t *testing.T, all files) (*projectfile.Project, string) {
	t.Helper()
	dir := folder(t, all)
	draft, err := projectfile.FromCompose(dir, compose.Options{CheckDatabase: databases.CheckService})
	must.NoError(t, err)
	path := filepath.Join(dir, projectfile.FileName)
	must.NoError(t, os.WriteFile(path, draft.Text, 0o600))
	if strings.Contains(string(draft.Text), "hunter2") {
		t.Errorf("the file has a secret:\n%s", draft.Text)
	}
	return load(t, path, projectfile.Options{}), draft.Warnings.Error()
}

func TestServicesBecomeDatabasesWithTheSameLogins(t *testing.T) {
	project, warnings := withDatabases(t, files{".env": "PW=hunter2\n", "db.env": "POSTGRES_PASSWORD=${PW}\n", "compose.yaml": `
services:
  web:
    image: web
    ports: ["8080:80"]
    networks: [default, back]
    depends_on: { db: { condition: service_healthy }, cache: { condition: service_started } }
  db:
    image: postgres:16.4-alpine
    container_name: unused
    command: postgres -c max_connections=200 --work-mem=8MB
    env_file: db.env
    environment: { POSTGRES_USER: shop }
    networks: [back]
    ports: ["5432:5432"]
    volumes: ["pg:/var/lib/postgresql/data"]
  cache:
    image: redis:7.2
    command: redis-server --save 60 1 --requirepass ${PW} --maxmemory 64mb
  queue:
    image: redis
networks: { back: { internal: true } }
volumes: { pg: {} }
`})
	if !slices.Equal(project.Names(), []string{"web"}) || len(project.Databases) != 3 {
		t.Fatalf("the apps are %q: %s", project.Names(), warnings)
	}
	var db postgres.Body
	var cache, queue redis.Body
	for i, body := range []any{&cache, &db, &queue} {
		must.NoError(t, project.Databases[i].Use.Decode(body, nil))
	}
	got := fmt.Sprintln(db.Version, db.User, db.Database, *db.Password, db.Superuser, db.Parameters, project.Databases[1].FormerVolumes) +
		fmt.Sprintln(cache.Version, *cache.Password, cache.NoPassword, cache.Parameters, project.Databases[0].FormerVolumes) +
		fmt.Sprintln(queue.Version, queue.Password, queue.NoPassword, project.Databases[2].Variable)
	const want = "16 shop shop hunter2 true map[max_connections:200 work_mem:8MB] [pg]\n" +
		"7.2 hunter2 false map[maxmemory:64mb] [cache-data]\n" +
		"8 <nil> true MANAGED_QUEUE_URL\n"
	if got != want {
		t.Errorf("the blocks have\n%swant\n%s", got, want)
	}
	for _, want := range []string{"starts empty", "its port is not published", "the image postgres:16", "does not answer to unused"} {
		if !strings.Contains(warnings, want) {
			t.Errorf("%q is missing in\n%s", want, warnings)
		}
	}
}

func TestWhatADatabaseCannotCarryOverStaysAContainer(t *testing.T) {
	const usual = "image: postgres:16, environment: { POSTGRES_PASSWORD: x }, "
	for want, c := range map[string]struct{ db, web string }{
		"only the official images":           {db: "image: pgvector/pgvector:pg16"},
		"version must be 14 or newer":        {db: "image: postgres:13, environment: { POSTGRES_PASSWORD: x }"},
		"POSTGRES_PASSWORD has no value":     {db: "image: postgres"},
		"its POSTGRES_HOST_AUTH_METHOD":      {db: "image: postgres, environment: { POSTGRES_HOST_AUTH_METHOD: trust }"},
		"no init scripts":                    {db: usual + `volumes: ["./used:/docker-entrypoint-initdb.d:ro"]`},
		"may have data in used":              {db: usual + `volumes: ["./used:/var/lib/postgresql/data"]`},
		"its volume outside has settings":    {db: usual + `volumes: ["outside:/var/lib/postgresql/data"]`},
		"fsync cannot be changed":            {db: usual + "command: -c fsync=off"},
		"does more than set parameters":      {db: "image: redis, command: sh -c redis-server"},
		"port cannot be changed":             {db: "image: redis, command: redis-server --port 7000"},
		"service web may know it as pg":      {db: usual + "container_name: pg", web: "environment: { URL: 'postgres://pg/x' }"},
		"service web mounts its files":       {db: usual + `volumes: ["pg:/var/lib/postgresql/data"]`, web: `volumes: ["pg:/backup:ro"]`},
		"have networks that keep them apart": {db: usual + "networks: [back]", web: "networks: [back]"},
	} {
		text := fmt.Sprintf("services:\n  web: { image: web, %s }\n  db: { %s }\n", c.web, c.db) +
			"volumes: { pg: {}, outside: { external: true } }\nnetworks: { back: { internal: true } }\n"
		project, warnings := withDatabases(t, files{"compose.yaml": text, "used/file": ""})
		if project.App("db") == nil || len(project.Databases) > 0 || !strings.Contains(warnings, want) {
			t.Errorf("%s: the apps are %q: %s", want, project.Names(), warnings)
		}
	}
}
