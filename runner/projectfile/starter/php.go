package starter

import (
	"cmp"
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"
)

const composerInstall = "composer install --no-dev --no-cache --no-interaction"

// builtInExtensions are those that the official image has.
const builtInExtensions = "ctype curl date dom fileinfo filter hash iconv json libxml mbstring mysqlnd openssl pcre pdo pdo_sqlite " +
	"phar posix random readline reflection session simplexml sodium spl sqlite3 standard tokenizer xml xmlreader xmlwriter " +
	"zend-opcache zlib"

// extension says how the official image gets an extension of PHP.
type extension struct {
	packages string // of Debian
	isInPECL bool   // PHP's sources lack it
}

func extensions() map[string]extension {
	return map[string]extension{
		"bcmath": {}, "calendar": {}, "exif": {}, "ftp": {}, "gettext": {}, "mysqli": {}, "pcntl": {}, "pdo_mysql": {}, "sockets": {},
		"bz2":       {packages: "libbz2-dev"},
		"gd":        {packages: "libfreetype-dev libjpeg-dev libpng-dev libwebp-dev"},
		"gmp":       {packages: "libgmp-dev"},
		"intl":      {packages: "libicu-dev"},
		"ldap":      {packages: "libldap-dev"},
		"pdo_pgsql": {packages: "libpq-dev"},
		"pgsql":     {packages: "libpq-dev"},
		"soap":      {packages: "libxml2-dev"},
		"xsl":       {packages: "libxslt1-dev"},
		"zip":       {packages: "libzip-dev"},
		"amqp":      {packages: "librabbitmq-dev", isInPECL: true},
		"apcu":      {isInPECL: true},
		"imagick":   {packages: "libmagickwand-dev", isInPECL: true},
		"mongodb":   {packages: "libssl-dev", isInPECL: true},
		"redis":     {isInPECL: true},
	}
}

// composerNeeds returns the constraints on PHP and the extensions that the app and its locked packages require.
func (s sources) composerNeeds() (constraints, required []string) {
	type requirements struct{ Require map[string]string }
	var own requirements
	var lock struct{ Packages []requirements }
	text, _ := s.read("composer.json")
	_ = json.Unmarshal(text, &own) // Composer reports a mistake in its files.
	text, _ = s.read("composer.lock")
	_ = json.Unmarshal(text, &lock)
	for _, p := range append(lock.Packages, own) {
		constraints = append(constraints, p.Require["php"])
		for name := range maps.Keys(p.Require) {
			if name, isExtension := strings.CutPrefix(strings.ToLower(name), "ext-"); isExtension {
				required = append(required, name)
			}
		}
	}
	return constraints, required
}

func planPHP(v *server) error {
	v.installPHP(path.Dir(v.mark))
	v.findUploads()
	v.findDatabases()
	if v.Public == appDir && v.OwnDockerfile == "" {
		v.warn("visitors can read all files here but scripts, hidden files and databases: list private ones in .dockerignore")
	}
	return nil
}

// installPHP plans an image with Apache, the extensions that Composer asks for, and the wanted ones.
func (v *server) installPHP(public string, wanted ...string) {
	constraints, required := v.src.composerNeeds()
	v.Version = cmp.Or(firstAllowed([]string{"8.4", "8.5", "8.3", "8.2", "8.1", "8.0", "7.4"}, constraints...), "8.4")
	v.User = "www-data"
	v.Public = path.Join(appDir, public)
	v.installExtensions(slices.Concat(required, wanted, []string{"mysqli", "pdo_mysql", "pdo_pgsql"}))
	if !v.src.has("composer.json") {
		return
	}
	v.Ignored = append(v.Ignored, "vendor")
	v.Tools = append(v.Tools, "COPY --from=composer:2 /usr/bin/composer /usr/local/bin/composer")
	if !v.src.mentions(`"type"\s*:\s*"path"`, "composer.json") {
		v.Install = append(v.copyFirst("composer.json", "composer.lock", "symfony.lock", "patches"), run(composerInstall+" --no-scripts --no-autoloader"))
	}
	v.Steps = append(v.Steps, run(composerInstall+" --optimize-autoloader"))
}

func (v *server) installExtensions(names []string) {
	packages := []string{"unzip"}
	var bundled, fromPECL []string
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		found, isKnown := extensions()[name]
		packages = append(packages, strings.Fields(found.packages)...)
		switch {
		case slices.Contains(strings.Fields(builtInExtensions), name):
		case !isKnown && v.OwnDockerfile == "":
			v.warn("Composer requires the extension %q of PHP: install it in the Dockerfile", name)
		case found.isInPECL:
			fromPECL = append(fromPECL, name)
		default:
			bundled = append(bundled, name)
		}
	}
	commands := []string{aptInstall(slices.Compact(slices.Sorted(slices.Values(packages)))...)}
	if slices.Contains(bundled, "gd") {
		commands = append(commands, "docker-php-ext-configure gd --with-freetype --with-jpeg --with-webp")
	}
	commands = append(commands, "docker-php-ext-install "+strings.Join(bundled, " "))
	if list := strings.Join(fromPECL, " "); list != "" {
		commands = append(commands, "yes '' | pecl install "+list, "docker-php-ext-enable "+list)
	}
	v.Tools = append(v.Tools, run(commands...))
}

// addAssets builds the scripts and styles in a stage that also has PHP, because Vite's plugins call "php artisan".
func (v *server) addAssets() {
	script, output := v.src.npm.firstScript("build"), "public/build"
	if v.src.npm.uses("laravel-mix") {
		script, output = v.src.npm.firstScript("production", "prod"), "public"
	}
	if script == "" {
		return
	}
	v.Assets = &assets{Output: output}
	v.addNode(&v.Assets.stageSteps)
	v.Assets.Steps = slices.Concat(v.Steps, v.Assets.Steps, []string{run(v.src.packageManager().program + " run " + script)})
}
