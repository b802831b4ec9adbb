package starter

import (
	"fmt"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v2"

	"waypoint/runner/projectfile"
	"waypoint/runner/projectfile/monorepo"
)

// backingImage matches the images of the services that developers run beside an app that they start themselves.
var backingImage = regexp.MustCompile(`(^|/)(postgres(ql)?|postgis|pgvector|timescaledb|mysql(-server)?|mariadb|mongo(-express)?|` +
	`redis(-stack|-stack-server|insight)?|valkey|memcached|rabbitmq|elasticsearch|opensearch|meilisearch|typesense|minio|mc|` +
	`localstack|mailpit|mailhog|maildev|mailcatcher|adminer|pgadmin4|phpmyadmin|mercure|standalone-chrom(e|ium))(:|@|$)`)

// LaptopFile returns the name of a Compose file that only supports the development of the app beside it, or "". Such a
// file starts databases and tools, or is that of Laravel Sail.
func LaptopFile(dir string) string {
	s, name := findBackingFile(dir)
	if name == "" {
		return ""
	}
	repo, _ := monorepo.Find(dir, dir)
	found := s.recognize()
	isKnown := len(found) > 0 && (found[0].plan != nil || s.has("Procfile"))
	if !isKnown && repo == nil && projectfile.FindDockerfile(dir) == "" {
		return ""
	}
	return name
}

// MissingApp returns a warning if the Compose file of a directory has only the databases of an app beside it, or "".
func MissingApp(dir string) string {
	s, name := findBackingFile(dir)
	if name == "" {
		return ""
	}
	found := s.recognize()
	if len(found) == 0 {
		return ""
	}
	return fmt.Sprintf("%s, which the project lacks, because %s has only databases and tools. "+
		`To deploy the app, add a Dockerfile, remove waypoint.hcl, and run "waypoint init" again`, found[0], name)
}

// findBackingFile returns the sources of a directory, and the name of its Compose file if that has no app for production.
func findBackingFile(dir string) (sources, string) {
	s := listSources(dir, "")
	name := anyOf("compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml")(s)
	if name == "" || s.mentions(`(?m)^(export )?COMPOSE_FILE=`, ".env") || !s.hasOnlyBackingServices(name, false) {
		return s, ""
	}
	for _, override := range s.glob("compose.override.y*ml", "docker-compose.override.y*ml") {
		if !s.hasOnlyBackingServices(override, true) {
			return s, ""
		}
	}
	s.npm, _ = s.manifest() // For reports the mistake.
	return s, name
}

// hasOnlyBackingServices reports whether a Compose file has no app for production. An override need not repeat images.
func (s sources) hasOnlyBackingServices(name string, isOverride bool) bool {
	var file struct {
		Include  any
		Services map[string]struct {
			Image string
			Build any
		}
	}
	text, err := s.read(name)
	if err != nil || yaml.Unmarshal(text, &file) != nil || file.Include != nil || len(file.Services) == 0 {
		return false
	}
	for _, service := range file.Services {
		isBacking := backingImage.MatchString(service.Image) || (isOverride && service.Image == "")
		if service.Build != nil || !isBacking {
			return strings.Contains(string(text), "LARAVEL_SAIL")
		}
	}
	return true
}
