package starter

import (
	"cmp"
	"path"
	"slices"
	"strings"
)

const gunicorn = "exec gunicorn --bind 0.0.0.0:$PORT --threads 8 "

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

// installPython installs the app's requirements, and those of the packages that are then still missing.
func (v *server) installPython(packages string) {
	v.Version = cmp.Or(v.src.value(`\b3\.\d+`, ".python-version", "runtime.txt"), "3.13")
	v.Ignored = []string{"**/__pycache__", ".venv", "venv"}
	switch {
	case v.src.has("uv.lock"):
		v.run("pip install uv", "uv export --frozen --no-dev --no-hashes >/tmp/locked.txt", "pip install -r /tmp/locked.txt")
	case v.src.has("requirements.txt"):
		v.run("pip install -r requirements.txt")
	case v.src.has("poetry.lock"):
		v.run("pip install uv", "uvx --with poetry-plugin-export poetry export -o /tmp/locked.txt", "pip install -r /tmp/locked.txt")
	case v.src.has("Pipfile.lock"):
		v.run("pip install pipenv", "pipenv install --system --deploy")
	case v.src.has("pyproject.toml"):
		v.run("pip install uv", "uv pip install --system -r pyproject.toml")
	case v.OwnDockerfile == "":
		v.run("if [ -f requirements.txt ]; then pip install -r requirements.txt; fi")
		v.warn("the image gets only the newest versions of these packages: %s. List what the app needs in requirements.txt", packages)
	}
	v.run("pip install " + packages)
}

func planDjango(v *server) error {
	modules := v.src.withExtension(".py")
	v.Migration = []string{"python", "manage.py", "migrate", "--noinput"}
	v.usesDataDir = v.src.mentions(`sqlite|spatialite|MEDIA_ROOT|FileField|ImageField`, modules...)
	if v.OwnDockerfile != "" {
		return nil
	}
	// wsgi.py names the settings for production, where those differ.
	settings := v.src.value(`DJANGO_SETTINGS_MODULE["'],\s*["']([\w.]+)["']`, v.src.glob("*/wsgi.py", "manage.py")...)
	if settings == "" {
		return unsure("manage.py belongs to an app in Django with unknown settings")
	}
	v.generateKey("SECRET_KEY")
	v.installPython("django gunicorn whitenoise")
	v.Steps = append(v.Steps, "ENV DJANGO_SETTINGS_MODULE=waypoint_settings")
	v.Command = gunicorn + "'django.core.servers.basehttp:get_internal_wsgi_application()'"
	if v.src.mentions(`django\.contrib\.staticfiles`, modules...) {
		// The settings may need variables that the build does not have.
		v.Command = "python manage.py collectstatic --noinput && " + v.Command
	}
	v.moved = map[string]string{}
	for _, file := range v.plainPaths(v.src.databases()) {
		v.moved[file] = path.Base(file)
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
	if engine := v.src.value(`db\.backends\.(postg\w+|mysql|oracle)`, modules...); engine != "" {
		v.warnOfDatabaseServer(engine)
	}
	return v.addFile("waypoint_settings.py", "waypoint_settings.py", settings, "with Django's settings for production.")
}

func planFlask(v *server) error {
	v.installPython("flask gunicorn")
	// Flask-SQLAlchemy resolves relative paths in the instance folder.
	if v.src.mentions(`instance_path|(?s:SQLALCHEMY_DATABASE_URI.*sqlite)`, v.src.code()...) {
		v.Directories = []string{"instance"}
	}
	if name := v.src.value(`(?:environ|getenv).{1,6}["'](\w*FLASK_SECRET_KEY|SECRET_KEY)["']`, v.src.code()...); name != "" {
		v.generateKey(name)
	}
	target, err := v.planPythonApp("Flask")
	if err == nil && v.src.has("migrations/alembic.ini") {
		v.Migration = []string{"flask", "--app", target, "db", "upgrade"}
	}
	v.Command = gunicorn + "'" + target + "'"
	return err
}

func planFastAPI(v *server) error {
	v.installPython("fastapi uvicorn")
	target, err := v.planPythonApp("FastAPI")
	v.Command = "exec uvicorn --host 0.0.0.0 --port $PORT " + strings.Replace(target, "()", " --factory", 1)
	return err
}

// planPythonApp does what Flask and FastAPI have in common. It returns "MODULE:OBJECT" or "MODULE:FACTORY()".
func (v *server) planPythonApp(class string) (string, error) {
	v.findUploads()
	v.findDatabases()
	if v.src.has("alembic.ini") {
		v.Migration = []string{"alembic", "upgrade", "head"}
	}
	module := strings.TrimSuffix(strings.TrimSuffix(v.mark, ".py"), "/__init__")
	if strings.HasPrefix(module, "src/") && !v.src.has("src/__init__.py") {
		module = strings.TrimPrefix(module, "src/")
		v.Steps = append(v.Steps, "ENV PYTHONPATH=/app/src")
	}
	module = strings.ReplaceAll(module, "/", ".")
	if object := v.src.value(`(?m)^(\w+)(?:: *\w+)? *= *(?:\w+\.)?(?:`+class+`|create_app)\(`, v.mark); object != "" {
		return module + ":" + object, nil
	}
	if factory := v.src.value(`(?m)^def (create_app|make_app)\((?:\)|[^,)]*=)`, v.mark); factory != "" {
		return module + ":" + factory + "()", nil
	}
	return "", unsure(v.mark + " belongs to an app in " + class)
}
