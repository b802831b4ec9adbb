package starter

import (
	"cmp"
	"regexp"
	"strings"
)

const (
	railsDatabases  = "config/database.yml"
	railsProduction = "config/environments/production.rb"
	// inProduction matches a YAML file up to any key of its section for production.
	inProduction = `(?m)^production:.*\n(?:(?:[ \t].*)?\n)*?[ \t]+`
)

func planRails(v *server) error {
	v.installRuby()
	v.generateKey("SECRET_KEY_BASE")
	v.Command = []string{"bundle", "exec", "rails", "server", "--binding=0.0.0.0"}
	if line := v.src.processes["web"]; line != "" {
		v.Command = shell(line)
	}
	v.planRailsJobs()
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

func (v *server) installRuby() {
	candidates := []string{"3.4", "4.0", "3.3", "3.2", "3.1", "3.0", "2.7"}
	v.Version = cmp.Or(
		v.src.value(`(?m)^ruby ["'](\d+\.\d+\.\d+)`, "Gemfile"),
		v.src.declaredVersion("ruby", ".ruby-version"),
		allowedVersion(candidates, strings.NewReplacer(`"`, "", "'", "").Replace(v.src.value(`(?m)^ruby (["'].*["'])`, "Gemfile"))),
		candidates[0],
	)
	v.Ignored = []string{".bundle", "log", "tmp", "public/assets", "vendor/bundle"}
	if v.src.has("config/storage.yml") || v.src.usesGem("image_processing|ruby-vips") {
		v.Tools = append(v.Tools, run(aptInstall("libvips"))) // Active Storage makes the variants of pictures with it.
	}
	if v.src.mentions(`(?m)^\s*gemspec|\bpath:|:path *=>|eval_gemfile`, "Gemfile") {
		v.Steps = append(v.Steps, run("bundle install"))
	} else {
		v.Install = append(v.copyFirst("Gemfile", "Gemfile.lock", ".ruby-version", ".tool-versions", "vendor/cache"), run("bundle install"))
	}
	if v.src.has("package.json") {
		v.addNode(&v.stageSteps)
	}
	if v.src.mentions(`sprockets|propshaft|(web|shaka)packer|vite_rails`, "Gemfile", "Gemfile.lock") {
		v.Steps = append(v.Steps, run("SECRET_KEY_BASE=unused bundle exec rails assets:precompile", "rm -rf tmp/cache"))
	}
}

// usesGem reports whether the Gemfile names a gem that a regular expression matches.
func (s sources) usesGem(names string) bool { return s.mentions(`gem ["'](`+names+`)["']`, "Gemfile") }

// planRailsJobs adds the worker of the app's queue. It is an app of its own, because inside of Puma it would start before
// the first migration, and take the web server down with it.
func (v *server) planRailsJobs() {
	settings := append([]string{railsProduction, "config/application.rb"}, v.src.glob("config/initializers/*.rb")...)
	queue := v.src.value(`queue_adapter *= *:(\w+)`, settings...)
	if queue == "" && v.src.usesGem("sidekiq") {
		queue = "sidekiq"
	}
	commands := map[string]string{
		"solid_queue": "rails solid_queue:start", "sidekiq": "sidekiq", "good_job": "good_job start", "delayed_job": "rails jobs:work",
	}
	if command := commands[queue]; command != "" {
		v.addWorker("worker", strings.Fields("bundle exec "+command)...)
	} else if queue != "" && queue != "async" && queue != "inline" && len(v.src.workers()) == 0 {
		v.warn("nothing runs the jobs that the app gives to %s: add an app for its worker", queue)
	}
	usesRedis := v.src.mentions(inProduction+`adapter: *redis`, "config/cable.yml") || v.src.mentions(`:redis_cache_store`, railsProduction)
	// Before Rails 8, cable.yml names Redis even if the app lacks that gem.
	if queue == "sidekiq" || (usesRedis && v.src.usesGem("redis")) {
		v.addDatabase(redis, "REDIS_URL")
	}
	hasMailers := len(v.src.glob("app/mailers/*_mailer.rb")) > 1 || v.src.usesGem("devise")
	if hasMailers && !v.src.mentions(`smtp_settings|delivery_method`, settings...) {
		v.warn("the app sends no mail until %s has smtp_settings, and the site's host in default_url_options", railsProduction)
	}
}

// planRailsPostgres adds a database. DATABASE_URL counts only for the primary one of several, so the others get their own
// variables. They are on the same server, where db:prepare creates them.
func (v *server) planRailsPostgres() {
	host := v.addDatabase(postgres, "DATABASE_URL")
	production := v.src.value(`(?m)^production:.*\n((?:(?:[ \t].*)?\n)*)`, railsDatabases)
	for i, match := range regexp.MustCompile(`(?m)^  ([a-z][a-z_]*):(?: *&\w+)? *$`).FindAllStringSubmatch(production, -1) {
		name := match[1]
		if name == "primary" || name == "variables" {
			continue
		}
		database := "app_" + name
		if i == 0 || strings.Contains(name, "replica") {
			database = "app"
		}
		v.Databases[len(v.Databases)-1].HasPassword = true
		v.Env[strings.ToUpper(name)+"_DATABASE_URL"] = `"postgresql://app:${var.database_password}@` + host + "/" + database + `?sslmode=disable"`
	}
}

// planRailsDatabase reads database.yml as text, because it is a template that only Ruby can turn into YAML.
func (v *server) planRailsDatabase() {
	v.Migration = []string{"bundle", "exec", "rails", "db:prepare"}
	adapter := cmp.Or(
		v.src.value(inProduction+`adapter: *["']?(\w+)`, railsDatabases),
		v.src.value(`adapter: *["']?(\w+)`, railsDatabases),
	)
	if adapter == "postgresql" {
		v.planRailsPostgres()
		return
	}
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
