// Package logins recognizes secrets, and logins to outside databases, by the form of variables. Its answers are guesses.
// It must not know where the variables come from, or who gets them.
package logins

import (
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// engines are the databases and queues as URL schemes and the names of variables spell them.
const engines = `postgres|postgis|pgsql|mysql|trilogy|maria|mongo|redis|valkey|mssql|sqlserver|oracle|cockroach|` +
	`clickhouse|libsql|cassandra|couchdb|influx|neo4j|elasticsearch|opensearch|amqp|rabbitmq|kafka`

// login matches the optional user and password in front of a host. A host is in the last group of each pattern.
const (
	login = `(?:[^\s"']*@)?`
	host  = `(\[[0-9a-f:.]+\]|[\w.-]+)`
)

var (
	secretName   = regexp.MustCompile(`(?i)pass|secret|token|credential|salt|(^|_)(pw|pwd|auth|dsn)(_|$)|key(_base)?$`)
	withPassword = regexp.MustCompile(`://[^/@]*:[^/@]+@`)

	// databaseURL also matches Go's "user:password@tcp(host)/name".
	databaseURL = regexp.MustCompile(`(?i)(?:\b(?:` + engines + `|ecto|jdbc:)[\w+:@-]*//` + login + `|@tcp\()` + host)
	// Connection strings, such as "host=a dbname=b" and "Server=tcp:a;Database=b", match both of these.
	hostKeyword     = regexp.MustCompile(`(?i)\b(?:host|hostaddr|server|data source) *= *['"]?(?:tcp:)?` + host)
	databaseKeyword = regexp.MustCompile(`(?i)\b(?:dbname|database|initial catalog) *=`)

	// addressName matches names such as DB_HOST. The group is the prefix of the other variables for that database.
	addressName = regexp.MustCompile(`(?i)^((?:.*[_.])?(?:db|pg|database|datasource|(?:` + engines + `)[a-z]*?)` +
		`(?:[_.].*?)??)[_.]*(?:hosts?|hostname|addr|address|servers?|brokers|endpoint|url|uri|dsn)$`)
	address = regexp.MustCompile(`(?i)^(?:(?:https?|tcp|tls|bolt)://)?` + login + host + `(?::\d+)?(?:[/,?]|$)`)
	// databaseFile matches the names of files that could be taken for hosts.
	databaseFile = regexp.MustCompile(`^\.|\.(db|sqlite3?)$`)
)

// IsSecret reports whether a variable looks like a password or a key, by its name or its value.
func IsSecret(name, value string) bool {
	hasSecretName := name != "PWD" && secretName.MatchString(name) // PWD is the directory, not a password.
	return hasSecretName || withPassword.MatchString(value)
}

// Outside returns the sorted names of the variables that lead to a database or a queue outside of their workspace. These
// are its address, and the secrets whose names have the same prefix, as DB_PASSWORD for DB_HOST.
func Outside(variables map[string]string) []string {
	found := map[string]bool{}
	for name, value := range variables {
		if len(Hosts(name, value)) == 0 {
			continue
		}
		found[name] = true
		parts := addressName.FindStringSubmatch(name)
		if parts == nil {
			continue
		}
		for other := range variables {
			rest, isRelated := strings.CutPrefix(other, parts[1])
			if isRelated && IsSecret(rest, "") {
				found[other] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// Hosts returns the hosts of the outside databases in a variable, which may be the text of a file.
func Hosts(name, value string) (hosts []string) {
	add := func(pattern *regexp.Regexp, text string) {
		for _, match := range pattern.FindAllStringSubmatch(text, -1) {
			if isOutside(match[1], strings.Contains(match[0], "@")) {
				hosts = append(hosts, match[1])
			}
		}
	}
	if addressName.MatchString(name) {
		add(address, value)
	}
	for line := range strings.Lines(value) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "#") || strings.HasPrefix(line, ";") || strings.HasPrefix(line, "//") {
			continue
		}
		add(databaseURL, line)
		if databaseKeyword.MatchString(line) {
			add(hostKeyword, line)
		}
	}
	return slices.Compact(hosts)
}

// isOutside reports whether a host means the same in all workspaces. A name without a dot is that of an app or a database
// of the workspace. Loopback is the app's own container, or a machine that workspaces share: it counts with a login.
func isOutside(host string, hasLogin bool) bool {
	ip, err := netip.ParseAddr(strings.Trim(host, "[]"))
	switch {
	case host == "localhost", ip.IsLoopback():
		return hasLogin
	case err == nil:
		return !ip.IsUnspecified()
	}
	return strings.Contains(host, ".") && !databaseFile.MatchString(host)
}
