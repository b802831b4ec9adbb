package starter

import (
	"cmp"
	"path"
	"strconv"
)

func planPHP(v *server) error {
	v.installPHP(path.Dir(v.mark))
	v.findUploads()
	v.findDatabases()
	if v.Public == appDir && v.OwnDockerfile == "" {
		v.warn("visitors can read all files here but scripts, hidden files and databases: list private ones in .dockerignore")
	}
	return nil
}

func (v *server) installPHP(public string) {
	v.User = "www-data"
	v.Public = path.Join(appDir, public)
	if v.src.has("composer.json") {
		v.Ignored = append(v.Ignored, "vendor")
		v.Steps = append(v.Steps, "COPY --from=composer:2 /usr/bin/composer /usr/local/bin/composer")
		v.run("composer install --no-dev --no-cache --no-interaction --optimize-autoloader")
	}
}

func planLaravel(v *server) error {
	v.Ignored = []string{"bootstrap/cache", "storage/framework", "public/hot", "public/storage"}
	v.run("mkdir -p bootstrap/cache storage/logs storage/app/public storage/framework/cache storage/framework/sessions storage/framework/views")
	v.run("ln -sfn ../storage/app/public public/storage")
	v.installPHP("public")
	if v.src.mentions(`vite build`, "package.json") {
		v.Assets = v.src.buildCommand()
	}
	v.Directories = []string{"storage/app"}
	v.Migration = []string{"php", "artisan", "migrate", "--force"}
	connection := cmp.Or(
		v.src.value(`(?m)^DB_CONNECTION=["']?(\w+)`, ".env", ".env.example"),
		v.src.value(`'DB_CONNECTION', *'(\w+)'`, "config/database.php"),
		"sqlite",
	)
	v.Secret = "base64"
	v.Env = map[string]string{
		"APP_ENV":       `"production"`,
		"APP_DEBUG":     `"false"`,
		"APP_KEY":       `"base64:${var.secret_key}"`,
		"APP_URL":       "var.url",
		"DB_CONNECTION": strconv.Quote(connection),
		"LOG_CHANNEL":   `"stderr"`,
	}
	if connection != "sqlite" {
		v.warnOfDatabaseServer(connection)
		return nil
	}
	v.usesDataDir = true
	if v.OwnDockerfile == "" {
		v.Env["DB_DATABASE"] = strconv.Quote(dataDir + "/database.sqlite") // The migration creates the file.
		v.moved = map[string]string{"database/database.sqlite": "database.sqlite"}
	}
	return nil
}
