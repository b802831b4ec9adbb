package starter

import (
	"cmp"
	"path"
	"slices"
	"strings"
)

const (
	gunicorn = "exec gunicorn --bind 0.0.0.0:$PORT --threads 8 "
	// readsEnviron matches the code before the name of an environment variable.
	readsEnviron = `(?:environ|getenv).{1,6}["']`
)

func findDjango(s sources) string {
	if !s.has("manage.py") || s.mentions(`(?i)flask`, "manage.py") {
		return ""
	}
	return "manage.py"
}

// findPython finds the module that makes an object of a framework's class.
func findPython(class string) func(sources) string {
	return func(s sources) string {
		// A directory with requirements of its own is another project.
		modules := slices.DeleteFunc(s.withExtension(".py"), func(file string) bool {
			top, _, isNested := strings.Cut(file, "/")
			return !plainPath.MatchString(file) || isNested && s.has(top+"/requirements.txt", top+"/pyproject.toml")
		})
		file, _ := s.search(`=\s*(\w+\.)?`+class+`\(`, modules...)
		return file
	}
}

// findPythonProcfile finds an app in any framework whose Procfile says how it starts.
func findPythonProcfile(s sources) string {
	if s.processes["web"] == "" {
		return ""
	}
	return anyOf("requirements.txt", "pyproject.toml", "Pipfile.lock")(s)
}

func planPythonProcfile(v *server) error {
	v.installPython()
	v.planPythonData()
	v.serveWith("")
	return nil
}

// serveWith sets the command that starts the server, unless the Procfile has one.
func (v *server) serveWith(line string) { v.Command = shell(cmp.Or(v.src.processes["web"], line)) }

// planPythonData finds the uploads and databases of an app whose framework has no place for them.
func (v *server) planPythonData() {
	v.findUploads()
	v.planPythonJobs()
	if v.src.readsDatabaseURL() {
		v.addDatabase(postgres, "DATABASE_URL")
	} else {
		v.findDatabases()
	}
	if name := v.src.value(readsEnviron+`(\w*FLASK_SECRET_KEY|SECRET_KEY)["']`, v.src.code()...); name != "" {
		v.generateKey(name)
	}
}

// readsDatabaseURL reports whether the app has a driver for PostgreSQL, and takes its address from DATABASE_URL.
func (s sources) readsDatabaseURL() bool {
	return s.requires("psycopg2?(-binary)?|asyncpg|pg8000") && s.mentions(`DATABASE_URL|dj_database_url|env\.db(_url)?\(`, s.code()...)
}

// planPythonJobs adds Redis, and the workers of Celery.
func (v *server) planPythonJobs() {
	if !v.src.requires("redis|rq|django-rq|django-redis") && !v.src.mentions(`celery\[.*redis`, v.src.requirementFiles()...) {
		return
	}
	module, _ := v.src.search(`(?m)^\w+ *= *(?:celery\.)?Celery\(`, v.src.withExtension(".py")...)
	switch {
	case v.src.mentions(`\bREDIS_URL\b`, v.src.code()...):
		v.addDatabase(redis, "REDIS_URL")
	case module != "": // Celery itself reads this variable.
		v.addDatabase(redis, "CELERY_BROKER_URL")
	default:
		v.warn(`the app uses Redis, but does not read REDIS_URL: let it do that, and add a database (see "waypoint help databases")`)
		return
	}
	if plainPath.MatchString(module) {
		command := []string{"celery", "--app", moduleName(module), "worker"}
		if v.src.mentions(`(?i)beat_schedule|periodic_task|django_celery_beat`, v.src.code()...) {
			command = append(command, "--beat", "--schedule=/tmp/celerybeat")
		}
		v.addWorker("worker", command...)
	} else if v.src.requires("rq|django-rq") && len(v.src.workers()) == 0 {
		v.warn(`nothing runs the jobs of RQ: add a Procfile with the line "worker: COMMAND", remove waypoint.hcl, and run "waypoint init" again`)
	}
}

// moduleName returns the name by which a file is imported.
func moduleName(file string) string {
	return strings.ReplaceAll(strings.TrimSuffix(strings.TrimSuffix(file, ".py"), "/__init__"), "/", ".")
}

func planDjango(v *server) error {
	modules := v.src.withExtension(".py")
	v.Migration = []string{"python", "manage.py", "migrate", "--noinput"}
	engine := v.src.value(`db\.backends\.(postg\w+|mysql|oracle)`, modules...)
	// Only new settings can make the app read DATABASE_URL.
	usesPostgres := v.src.readsDatabaseURL() || (strings.HasPrefix(engine, "postg") && v.OwnDockerfile == "")
	v.usesDataDir = v.src.mentions(`MEDIA_ROOT|FileField|ImageField`, modules...)
	switch {
	case usesPostgres:
		v.addDatabase(postgres, "DATABASE_URL")
	case engine != "":
		v.warnOfDatabaseServer(engine)
		fallthrough
	default:
		v.usesDataDir = v.usesDataDir || v.src.mentions(`sqlite|spatialite`, modules...)
	}
	v.planPythonJobs()
	if v.OwnDockerfile != "" {
		return nil
	}
	// wsgi.py names the settings for production, where those differ.
	settings := v.src.value(`DJANGO_SETTINGS_MODULE["'],\s*["']([\w.]+)["']`, v.src.glob("*/wsgi.py", "manage.py")...)
	if settings == "" {
		return unsure("manage.py belongs to an app in Django with unknown settings")
	}
	v.generateKey("SECRET_KEY")
	packages := []string{"django", "gunicorn", "whitenoise"}
	if usesPostgres && !v.src.requires("psycopg2?(-binary)?") {
		packages = append(packages, "'psycopg[binary]'")
	}
	v.installPython(packages...)
	v.Steps = append(v.Steps, "ENV DJANGO_SETTINGS_MODULE=waypoint_settings")
	v.serveWith(gunicorn + "'django.core.servers.basehttp:get_internal_wsgi_application()'")
	if line := &v.Command[2]; v.src.mentions(`django\.contrib\.staticfiles`, modules...) && !strings.Contains(*line, "collectstatic") {
		// The settings may need variables that the build does not have.
		*line = "python manage.py collectstatic --noinput && " + *line
	}
	v.moved = map[string]string{}
	for _, file := range v.plainPaths(v.src.databases()) {
		if usesPostgres {
			v.warn(`the data in %s does not go along: "manage.py dumpdata" and "loaddata" bring it to PostgreSQL`, file)
		} else {
			v.moved[file] = path.Base(file)
		}
	}
	if media := v.src.value(`(?m)^MEDIA_ROOT\b[^"'\n]*["'](\w[\w/-]*)["']\)*$`, modules...); media != "" {
		v.moved[path.Clean(media)] = "media"
		if !strings.Contains(media, "static") { // Such a directory has the site's own pictures too.
			v.Ignored = append(v.Ignored, media)
		}
	}
	if v.src.mentions(`MEDIA_URL`, modules...) {
		v.warn("in production, Django does not serve the uploads at MEDIA_URL: add a view for those that are public")
	}
	return v.addFile("waypoint_settings.py", "waypoint_settings.py", settings, "with Django's settings for production.")
}

func planFlask(v *server) error {
	v.installPython("flask", "gunicorn")
	// Flask-SQLAlchemy resolves relative paths in the instance folder.
	usesInstanceDatabase := v.src.mentions(`(?s:SQLALCHEMY_DATABASE_URI.*sqlite)`, v.src.code()...) && !v.src.readsDatabaseURL()
	if usesInstanceDatabase || v.src.mentions(`instance_path`, v.src.code()...) {
		v.Directories = []string{"instance"}
	}
	target, err := v.planPythonApp("Flask")
	if target != "" && v.src.has("migrations/alembic.ini") {
		v.Migration = []string{"flask", "--app", target, "db", "upgrade"}
	}
	v.serveWith(gunicorn + "'" + target + "'")
	return err
}

func planFastAPI(v *server) error {
	v.installPython("fastapi", "uvicorn")
	target, err := v.planPythonApp("FastAPI")
	v.serveWith("exec uvicorn --host 0.0.0.0 --port $PORT " + strings.Replace(target, "()", " --factory", 1))
	return err
}

// planPythonApp does what Flask and FastAPI have in common. It returns "MODULE:OBJECT" or "MODULE:FACTORY()". With a
// Procfile, that may stay unknown.
func (v *server) planPythonApp(class string) (string, error) {
	v.planPythonData()
	if v.src.has("alembic.ini") {
		v.Migration = []string{"alembic", "upgrade", "head"}
	}
	module := moduleName(v.mark)
	if !v.src.has("src/__init__.py") {
		module = strings.TrimPrefix(module, "src.")
	}
	if object := v.src.value(`(?m)^(\w+)(?:: *\w+)? *= *(?:\w+\.)?(?:`+class+`|create_app)\(`, v.mark); object != "" {
		return module + ":" + object, nil
	}
	if factory := v.src.value(`(?m)^def (create_app|make_app)\((?:\)|[^,)]*=)`, v.mark); factory != "" {
		return module + ":" + factory + "()", nil
	}
	if v.src.processes["web"] != "" {
		return "", nil
	}
	return "", unsure(v.mark + " belongs to an app in " + class)
}
