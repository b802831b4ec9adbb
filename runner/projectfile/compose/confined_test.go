package compose_test

import (
	"strings"
	"testing"

	"waypoint/runner/projectfile"
)

func TestOnlyStoredFilesAreKeptFromTheRunnersKeysAndDirectories(t *testing.T) {
	outside := folder(t, files{"inner.yaml": "services: {outside: {image: a}}"})
	build := func(settings string) string { return "services: {web: {build: {" + settings + "}}}" }
	for text, wantsRefusal := range map[string]bool{
		build("ssh: [default]"):                                              true,
		build("ssh: ['key=" + outside + "/key']"):                            true,
		build("context: 'git@git.example:acme/shop.git'"):                    true,
		build("cache_from: ['type=local,src=" + outside + "']"):              true,
		build("cache_to: ['dest=" + outside + ",TYPE=local']"):               true,
		"include: [{path: middle.yaml, project_directory: " + outside + "}]": true,

		build("context: 'https://git.example/acme/shop.git'"):                    false,
		build("cache_from: [a, 'type=registry,ref=b'], cache_to: [type=inline]"): false,
		"include: [{path: middle.yaml, project_directory: .}]":                   false,
	} {
		dir := folder(t, files{
			"compose.yaml": text,
			"middle.yaml":  "include: [inner.yaml]",
			"inner.yaml":   "services: {inside: {image: a}}",
		})
		if got := said(t, dir, projectfile.Options{}); strings.Contains(got, "refused") {
			t.Errorf("%s in a user's directory: %s", text, got)
		}
		got := said(t, dir, projectfile.Options{Confined: true})
		if strings.Contains(got, "stored files may not") != wantsRefusal {
			t.Errorf("%s as a stored file: %q", text, got)
		}
	}
}
