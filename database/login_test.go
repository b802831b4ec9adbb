package database_test

import (
	"strings"
	"testing"

	"waypoint/api/apppb"
	"waypoint/api/databasepb"
	"waypoint/database"
	"waypoint/database/postgres"
	"waypoint/database/redis"
	"waypoint/test/must"
)

func TestLoginsAreInTheURLOrRefused(t *testing.T) {
	secrets := &databasepb.Secrets{Password: "p@ss", AdminPassword: "admin"}
	for want, body := range map[string]any{
		"postgresql://app:p%40ss@db/app?":       &postgres.Body{User: "app"},
		"postgresql://Shop:p%40ss@db/my-shop?":  &postgres.Body{User: "Shop", Database: "my-shop", Password: new("p@ss")},
		"postgresql://postgres:p%40ss@db/app?":  &postgres.Body{User: "postgres", Superuser: true},
		"add superuser = true":                  &postgres.Body{User: "postgres"},
		`the user "replicator" is reserved`:     &postgres.Body{User: "replicator"},
		`the database "template1" is reserved`:  &postgres.Body{Database: "template1"},
		"at most 63 letters":                    &postgres.Body{Database: `a"b`},
		"password is empty":                     &postgres.Body{Password: new("")},
		"redis://db":                            &redis.Body{NoPassword: true},
		"set password or no_password, not both": &redis.Body{NoPassword: true, Password: new("x")},
		"password must be one line":             &redis.Body{Password: new("a\nb")},
	} {
		var engine database.Engine = postgres.Engine{}
		if _, isRedis := body.(*redis.Body); isRedis {
			engine = redis.Engine{}
		}
		spec := &databasepb.Spec{}
		err := engine.Describe(body, spec)
		got := engine.URL(spec, secrets, "db", false)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestACommonPasswordDoesNotMakeAVariableLeadToADatabase(t *testing.T) {
	db := &databasepb.Database{App: &apppb.Ref{App: "db"}, Spec: &databasepb.Spec{}}
	must.NoError(t, postgres.Engine{}.Describe(&postgres.Body{Password: new("postgres")}, db.Spec))
	leadsTo := database.Recognizer(postgres.Engine{}, db, &databasepb.Secrets{Password: "postgres"})
	for value, want := range map[string]bool{
		"db": true, "db:5432": true, "postgres://u:p@db/x": true, "jdbc:postgresql://db:5432/x": true, "Host=db;User=x": true,
		"postgres": false, "postgres://u:postgres@db2:5432/db": false, "db.example.com": false,
	} {
		if leadsTo(value) != want {
			t.Errorf("%s: want %v", value, want)
		}
	}
}
