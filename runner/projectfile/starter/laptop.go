package starter

import (
	"regexp"
	"strings"

	"go.yaml.in/yaml/v2"

	"waypoint/runner/projectfile"
)

// backingImage matches the images of the services that developers run beside an app that they start themselves.
var backingImage = regexp.MustCompile(`(^|/)(postgres(ql)?|postgis|pgvector|timescaledb|mysql(-server)?|mariadb|mongo(-express)?|` +
	`redis(-stack|-stack-server|insight)?|valkey|memcached|rabbitmq|elasticsearch|opensearch|meilisearch|typesense|minio|mc|` +
	`localstack|mailpit|mailhog|maildev|mailcatcher|adminer|pgadmin4|phpmyadmin|mercure|standalone-chrom(e|ium))(:|@|$)`)

// LaptopFile returns the name of a Compose file that only supports the development of the app beside it, or "". Such a
// file starts databases and tools, or is that of Laravel Sail.
func LaptopFile(dir string) string {
	s := listSources(dir, "")
	name := anyOf("compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml")(s)
	if name == "" || s.mentions(`(?m)^(export )?COMPOSE_FILE=`, ".env") || !s.hasOnlyBackingServices(name, false) {
		return ""
	}
	for _, override := range s.glob("compose.override.y*ml", "docker-compose.override.y*ml") {
		if !s.hasOnlyBackingServices(override, true) {
			return ""
		}
	}
	s.npm, _ = s.manifest() // For reports the mistake.
	found := s.recognize()
	if projectfile.FindDockerfile(dir) == "" && (len(found) == 0 || found[0].plan == nil) {
		return ""
	}
	return name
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
