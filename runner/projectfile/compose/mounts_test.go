package compose_test

import (
	"strings"
	"testing"

	"waypoint/runner/projectfile"
)

func TestVolumesOfOtherServicesAndOfTheLocalDriver(t *testing.T) {
	bothWays(t, files{"compose.yaml": `services:
  web: { image: x, volumes: ["data:/data", "/cache", "disk:/disk", "other:/own"] }
  cron: { image: x, volumes_from: [web], volumes: ["data:/own"] }
  backup: { image: x, volumes_from: ["cron:ro"] }
volumes:
  data: { driver_opts: { type: "${NO_TYPE:-}", o: "", device: "" } }
  disk: { driver_opts: { type: none, o: bind, device: /mnt/disk } }
  other:
`}, nil, func(t *testing.T, p *projectfile.Project) {
		cron, backup := deployed(t, p, "cron"), deployed(t, p, "backup")
		equal(t, "web", deployed(t, p, "web").Volumes, []string{"data:/data", "web-cache:/cache", "other:/own"})
		equal(t, "cron", cron.Volumes, []string{"data:/own", "data:/data", "web-cache:/cache"})
		equal(t, "backup", backup.Volumes, []string{"data:/own:ro", "data:/data:ro", "web-cache:/cache:ro"})
		equal(t, "binds", append(cron.Binds, backup.Binds...), []string{"/mnt/disk:/disk", "/mnt/disk:/disk:ro"})
	})
	for text, want := range map[string]string{
		"  b: { image: x, volumes_from: [a] }":                                               "refused compose.yaml:3,33: service b: a has no volumes",
		"  b: { image: x, volumes_from: ['container:c'] }":                                   "refused compose.yaml:3,33: service b: volumes_from can name only services",
		"  b: { image: x, volumes: ['far:/v'] }\nvolumes: {far: {driver_opts: {type: nfs}}}": "refused compose.yaml:4,11: volume far: drivers",
	} {
		dir := folder(t, files{"compose.yaml": "services:\n  a: { image: x }\n" + text})
		if got := said(t, dir, projectfile.Options{}); !strings.Contains(got, want) {
			t.Errorf("%s\ngot  %s\nwant %s", text, got, want)
		}
	}
}
