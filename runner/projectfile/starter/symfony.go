package starter

import (
	"slices"
	"strconv"
	"strings"
)

func findSymfony(s sources) string {
	if s.has("bin/console") && s.mentions(`"symfony/framework-bundle"`, "composer.json") {
		return "bin/console"
	}
	return ""
}

func console(args ...string) []string { return append([]string{"php", "bin/console"}, args...) }

func planSymfony(v *server) error {
	// Symfony's .env has the defaults, and is committed. The secrets are in the files that end with ".local".
	v.Ignored = []string{"var", "public/bundles", "public/assets", "assets/vendor", "config/secrets/*/*.private.php", "!.env", "!.env.prod"}
	v.committed = []string{".env"}
	v.HasFrontController = true
	v.Tools = []string{"ENV APP_ENV=prod"}
	v.installPHP("public", "intl", "pcntl")
	if v.src.has("importmap.php") {
		v.Steps = append(v.Steps, run(strings.Join(console("asset-map:compile"), " ")))
	}
	v.addAssets()
	v.findUploads()
	v.generateKey("APP_SECRET")
	v.Env["APP_ENV"] = `"prod"`
	v.Env["DEFAULT_URI"] = ownURL
	v.planDoctrine()
	var transports []string
	if v.src.mentions(`(?m)^ +async:`, "config/packages/messenger.yaml") {
		transports = append(transports, "async")
	}
	if v.src.mentions(`#\[As(Schedule|CronTask|PeriodicTask)\b`, v.src.code()...) {
		transports = append(transports, "scheduler_default")
	}
	if len(transports) > 0 {
		v.addWorker("worker", console(slices.Insert(transports, 0, "messenger:consume")...)...)
	}
	if v.src.mentions(`(?m)^MAILER_DSN=["']?null:`, ".env") {
		v.warn(`the app sends no mail until you set MAILER_DSN with "waypoint config set"`)
	}
	return nil
}

func (v *server) planDoctrine() {
	const file = dataDir + "/app.db"
	scheme := v.src.value(`(?m)^DATABASE_URL=["']?(\w+):`, ".env")
	hasMigrations := len(v.src.glob("migrations/*.php")) > 0
	if hasMigrations && scheme != "" {
		v.Migration = console("doctrine:migrations:migrate", "--no-interaction")
	}
	switch scheme {
	case "":
	case "sqlite":
		v.usesDataDir = true
		if v.OwnDockerfile != "" {
			return
		}
		v.Env["DATABASE_URL"] = strconv.Quote("sqlite:///" + file)
		v.moved = map[string]string{v.src.value(`(?m)^DATABASE_URL=.*%kernel\.project_dir%/([\w./-]+)`, ".env"): "app.db"}
		if !hasMigrations { // The command that updates a schema would drop columns with their data.
			v.Migration = shell("test -s " + file + " || " + strings.Join(console("doctrine:schema:create"), " "))
		}
	case "postgresql", "postgres":
		v.addDatabase(postgres, "DATABASE_URL")
		if !hasMigrations {
			v.warn(`migrations/ has no migration, so the database gets no tables: run "bin/console make:migration", and commit the result`)
		}
	default:
		v.warnOfDatabaseServer(scheme)
	}
}
