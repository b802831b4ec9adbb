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
	var file struct {
		Include  any
		Services map[string]struct {
			Image string
			Build any
		}
	}
	text, err := s.read(name)
	if err != nil || yaml.Unmarshal(text, &file) != nil || file.Include != nil || len(file.Services) == 0 {
		return ""
	}
	isSail := strings.Contains(string(text), "LARAVEL_SAIL")
	for _, service := range file.Services {
		if !isSail && (service.Build != nil || !backingImage.MatchString(service.Image)) {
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
