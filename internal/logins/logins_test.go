package logins

import (
	"net/url"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestOutsideDatabasesAreFound(t *testing.T) {
	for variables, want := range map[string]string{
		"A=postgresql+asyncpg://u:p@pg.example.com/a|B=1":                           "A",
		"A=mongodb+srv://u:p@c0.example.net|B=rediss://:p@[fd00::1]:6380":           "A B",
		"A=jdbc:sqlserver://10.0.0.4;user=a|B=u:p@tcp(my.example.com:3306)/a":       "A B",
		"A=dbname=a host=pg.example.com|B=Server=tcp:a.example.com,1433;Database=a": "A B",
		"A=postgres://u:p@localhost/a|B=redis://127.0.0.1":                          "A",
		"PGHOST=10.0.0.4|PGPASSWORD=p|PGUSER=u|ADMIN_PASSWORD=p":                    "PGHOST PGPASSWORD",
		"WP_DB_HOST=a.example.com:3306|WP_DB_PASSWORD=p|WP_AUTH_KEY=k":              "WP_DB_HOST WP_DB_PASSWORD",
		"database__connection__host=a.example.com|database__connection__password=p": "database__connection__host database__connection__password",
		"ELASTICSEARCH_URL=https://u:p@es.example.com:9243":                         "ELASTICSEARCH_URL",
		"FILE=a: 1\nurl: \"mysql://a.example.com/a\"":                               "FILE",

		"DB_HOST=db|DB_PASSWORD=p|DATABASE_URL=postgres://first.last:p@db:5432/a":   "",
		"DATABASE_URL=sqlite:///data/a.db|DB_URL=app.sqlite|PGHOST=/run/postgresql": "",
		"SMTP_HOST=mail.example.com|SITE_URL=https://example.com|DB_HOST=0.0.0.0":   "",
		"FILE=# url: mysql://a.example.com/a\nhost=www.example.com":                 "",
	} {
		values := map[string]string{}
		for entry := range strings.SplitSeq(variables, "|") {
			name, value, _ := strings.Cut(entry, "=")
			values[name] = value
		}
		if got := strings.Join(Outside(values), " "); got != want {
			t.Errorf("%q: got %q, want %q", variables, got, want)
		}
	}
}

func TestOnlyTheHostOfAURLDecides(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.StringMatching(`[a-c.@:/#' ]{0,12}`)
		user := url.UserPassword(text.Draw(t, "user"), text.Draw(t, "password"))
		for host, want := range map[string][]string{"db": nil, "db.example.com": {"db.example.com"}} {
			address := url.URL{Scheme: "postgres", User: user, Host: host + ":5432", Path: "/a.b"}
			if got := Hosts("DATABASE_URL", address.String()); !slices.Equal(got, want) {
				t.Fatalf("%s has the hosts %q", &address, got)
			}
		}
	})
}
