package starter

import (
	"cmp"
	"regexp"
	"strings"
)

const (
	railsDatabases  = "config/database.yml"
	railsProduction = "config/environments/production.rb"
)

func planRails(v *server) error {
	v.Version = cmp.Or(
		v.src.value(`(?m)^ruby ["'](\d+\.\d+\.\d+)`, "Gemfile"),
		v.src.value(`\d+\.\d+(?:\.\d+)?`, ".ruby-version"),
		"3.4",
	)
	v.Ignored = []string{".bundle", "log", "tmp", "public/assets", "vendor/bundle"}
	v.generateKey("SECRET_KEY_BASE")
	if v.src.has("package.json") {
		v.Steps = append(v.Steps, "COPY --from=node:24-slim /usr/local /usr/local", "COPY --from=node:24-slim /opt /opt")
		install, _ := v.src.packageManager()
		v.run(install)
	}
	if v.src.mentions(`sprockets|propshaft|webpacker|vite_rails`, "Gemfile", "Gemfile.lock") {
		v.run("SECRET_KEY_BASE=unused bundle exec rails assets:precompile")
	}
	if v.src.mentions(`active_storage\.service *= *:local`, railsProduction) {
		v.Directories = []string{"storage"}
	}
	if v.src.has(railsDatabases) {
		v.planRailsDatabase()
	}
	if v.src.mentions(`carrierwave|shrine`, "Gemfile") {
		v.Directories = append(v.Directories, "public/uploads")
	}
	if v.src.mentions(`config\.(force|assume)_ssl *= *true`, railsProduction) {
		v.warn("%s asks for HTTPS: to try the app at an http:// URL, turn off force_ssl and assume_ssl there", railsProduction)
	}
	// Thruster, which the Dockerfile of Rails 8 starts, ignores PORT.
	ports := strings.Join(lastStage(v.src.text(v.OwnDockerfile)).ports, " ")
	v.Port = regexp.MustCompile(`^[1-9]\d{1,3}$`).FindString(strings.TrimSuffix(ports, "/tcp"))
	return nil
}

// planRailsDatabase reads database.yml as text, because it is a template that only Ruby can turn into YAML.
func (v *server) planRailsDatabase() {
	const inProduction = `(?m)^production:.*\n(?:(?:[ \t].*)?\n)*?[ \t]+`
	v.Migration = []string{"bundle", "exec", "rails", "db:prepare"}
	adapter := cmp.Or(
		v.src.value(inProduction+`adapter: *["']?(\w+)`, railsDatabases),
		v.src.value(`adapter: *["']?(\w+)`, railsDatabases),
	)
	if adapter != "sqlite3" {
		v.warnOfDatabaseServer(cmp.Or(adapter, railsDatabases))
		return
	}
	v.Directories = []string{"storage"}
	switch {
	case v.src.mentions(inProduction+`database: *["']?storage/`, railsDatabases):
	case v.src.mentions(inProduction+`(url|primary):`, railsDatabases):
		v.warn("let %s keep the SQLite files of production in storage/, or each deployment loses them", railsDatabases)
	default:
		// Rails 7.0 keeps the file beside the migrations, and Rails 7.2 names none.
		v.Env["DATABASE_URL"] = `"sqlite3:storage/production.sqlite3"`
		for _, file := range v.src.glob("db/production.sqlite3", "db/development.sqlite3") {
			v.warnOfLocalData(file, "storage:/production.sqlite3")
		}
	}
}
