package starter

import (
	"path"
	"slices"
	"strings"

	"waypoint/internal/ignore"
)

// generateKey gives the app a generated secret in a variable of its environment.
func (v *server) generateKey(name string) {
	v.Secret = "hex"
	v.Env[name] = "var.secret_key"
}

// checkSecrets says which files with secrets the app will miss, and which would get into its image.
func (v *server) checkSecrets() {
	patterns := v.src.root().text(".dockerignore")
	for _, file := range v.files {
		if strings.HasSuffix(file.Name, ".dockerignore") {
			patterns = file.Text
		}
	}
	rules := ignore.ParseDocker(patterns)
	for _, file := range v.src.glob(".env", ".env.local", ".env.production*", "config/master.key", "config/credentials/production.key") {
		switch {
		case slices.Contains(v.committed, file):
		case rules.Match(path.Join(v.Place.Dir, file), false) != ignore.Ignored:
			v.warn("%s can get into the image with its secrets: add it to .dockerignore", file)
		case strings.HasSuffix(file, ".key"):
			v.warn(`%s stays out of the image: if the app reads its credentials, set RAILS_MASTER_KEY with "waypoint config set"`, file)
		case v.src.mentions(`(?m)^(NEXT_PUBLIC|VITE)_`, file):
			v.warn(`%s stays out of the image: set its variables with "waypoint config set", `+
				"and those for browsers with ARG in the Dockerfile and build_args", file)
		default:
			v.warn(`%s stays out of the image: set its variables with "waypoint config set"`, file)
		}
	}
	if v.src.root().mentions(`_auth\w*\s*=\s*[^$\s]`, ".npmrc") {
		v.warn(`.npmrc has a token, which can get into the image: pass it with "secrets" in the build block instead`)
	}
}
