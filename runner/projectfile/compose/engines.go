package compose

import (
	"cmp"
	"errors"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// This file reads what the official images of PostgreSQL and Redis make of a service's tag, environment and command.
// Errors are clauses that say why the service cannot become a database block.

// These versions stand for tags without a number, such as "latest". An older one could not open the service's data.
const (
	newestPostgres = "18"
	newestRedis    = "8"
)

var (
	// Only these parts of a version decide whether data can be used.
	postgresVersion = regexp.MustCompile(`^\d+`)
	redisVersion    = regexp.MustCompile(`^\d+(\.\d+)?`)
	// usualInitdbArgument matches the arguments of initdb with which every database is created.
	usualInitdbArgument = regexp.MustCompile(
		`(?i)^(--data-checksums|-k|--encoding=utf-?8|--auth(-host|-local)?=(md5|scram-sha-256))$`)
)

// setVersion sets the version of a block from the part of an image's tag that a pattern matches.
func (b *databaseBlock) setVersion(tag string, pattern *regexp.Regexp, newest string) {
	b.Version = cmp.Or(pattern.FindString(tag), newest)
	if b.Version != tag {
		b.notes = append(b.notes, "it runs the image "+b.Engine+":"+b.Version)
	}
}

func (s *service) addParameter(block *databaseBlock, name, text string) {
	block.Parameters[name] = s.vars.value(text)
	block.parameters[name] = s.vars.expression(text)
}

func (s *service) readPostgres(block *databaseBlock, tag string) error {
	block.setVersion(tag, postgresVersion, newestPostgres)
	env := s.environment()
	if err := checkPostgresEnvironment(env.values); err != nil {
		return err
	}
	block.dataDirs = []string{"/var/lib/postgresql/data", "/var/lib/postgresql"}
	if major, _ := strconv.Atoi(block.Version); major >= 18 {
		slices.Reverse(block.dataDirs)
	}
	for dir := path.Clean(env.values["PGDATA"]); path.IsAbs(dir) && dir != "/"; dir = path.Dir(dir) {
		block.dataDirs = append(block.dataDirs, dir)
	}
	// The image takes an empty variable for a missing one.
	expression := func(name, fallback string) string {
		switch {
		case env.values[name] == "":
			return fallback
		case env.own[name] != "":
			return env.own[name]
		}
		return "merge(" + strings.Join(env.files, ", ") + ")[" + quote(name) + "]"
	}
	block.User = cmp.Or(env.values["POSTGRES_USER"], "postgres")
	block.Database.Database = cmp.Or(env.values["POSTGRES_DB"], block.User)
	block.Password = env.values["POSTGRES_PASSWORD"]
	user := expression("POSTGRES_USER", quote(block.User))
	block.login = [][2]string{
		{"user", user},
		{"database", expression("POSTGRES_DB", user)},
		{"password", expression("POSTGRES_PASSWORD", "")},
		{"superuser", "true"},
	}
	return s.readPostgresCommand(block)
}

func checkPostgresEnvironment(values map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		value := values[name]
		isUsual := true
		switch name {
		case "POSTGRES_USER_FILE", "POSTGRES_PASSWORD_FILE", "POSTGRES_DB_FILE", "POSTGRES_INITDB_WALDIR":
			isUsual = false
		case "POSTGRES_HOST_AUTH_METHOD":
			isUsual = value == "md5" || value == "scram-sha-256"
		case "PGPORT":
			isUsual = value == "5432"
		case "POSTGRES_INITDB_ARGS":
			isUnusual := func(argument string) bool { return !usualInitdbArgument.MatchString(argument) }
			isUsual = !slices.ContainsFunc(strings.Fields(value), isUnusual)
		}
		if value != "" && !isUsual {
			return errors.New("a database block has no counterpart of its " + name)
		}
	}
	if values["POSTGRES_PASSWORD"] == "" {
		return errors.New("POSTGRES_PASSWORD has no value")
	}
	return nil
}

// readPostgresCommand takes the parameters from a command such as "postgres -c work_mem=8MB --max-connections=200".
func (s *service) readPostgresCommand(block *databaseBlock) error {
	words := []string(s.config.Command)
	if len(words) > 0 && words[0] == "postgres" {
		words = words[1:]
	}
	for len(words) > 0 {
		setting, isLong := strings.CutPrefix(words[0], "--")
		isShort := words[0] == "-c" && len(words) > 1
		if isShort {
			words = words[1:]
			setting = words[0]
		}
		words = words[1:]
		name, text, hasValue := strings.Cut(setting, "=")
		if !hasValue || (!isLong && !isShort) {
			return errors.New("its command does more than set parameters")
		}
		s.addParameter(block, strings.ToLower(strings.ReplaceAll(s.vars.value(name), "-", "_")), text)
	}
	return nil
}

// readRedis takes the password and the parameters from a command such as "redis-server --requirepass secret". The
// official image reads no environment variables.
func (s *service) readRedis(block *databaseBlock, tag string) error {
	block.setVersion(tag, redisVersion, newestRedis)
	block.dataDirs = []string{"/data"}
	block.login = [][2]string{{"no_password", "true"}}
	words := []string(s.config.Command)
	if len(words) > 0 && words[0] == "redis-server" {
		words = words[1:]
	}
	isOption := func(word string) bool { return strings.HasPrefix(word, "--") }
	for len(words) > 0 {
		if !isOption(words[0]) {
			return errors.New("its command does more than set parameters")
		}
		count := slices.IndexFunc(words[1:], isOption)
		if count < 0 {
			count = len(words) - 1
		}
		// People also write an option and its value as one item.
		option := strings.TrimPrefix(strings.Join(words[:1+count], " "), "--")
		words = words[1+count:]
		name, text, _ := strings.Cut(option, " ")
		if err := s.addRedisOption(block, strings.ToLower(s.vars.value(name)), text); err != nil {
			return err
		}
	}
	return nil
}

func (s *service) addRedisOption(block *databaseBlock, name, text string) error {
	value := s.vars.value(text)
	switch {
	case name == "requirepass" && (value == "" || strings.ContainsAny(value, `"' `)):
		return errors.New("its password is empty, or has spaces or quotes, which Redis may read in another way")
	case name == "requirepass":
		block.Password = value
		block.login = [][2]string{{"password", s.vars.expression(text)}}
	case name == "dir":
		block.dataDirs = append(block.dataDirs, path.Clean(value))
	case name == "port" && value == "6379":
	case slices.Contains([]string{"appendonly", "save", "bind", "protected-mode"}, name):
		// A database always keeps its data, and always listens on the project's network.
	default:
		s.addParameter(block, name, text)
	}
	return nil
}
