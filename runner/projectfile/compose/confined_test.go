package compose_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/runner/projectfile"
	"waypoint/test/must"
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

func TestTheLibraryOpensNoFileOutsideOfTheRoot(t *testing.T) {
	// Whoever reads one of these files complains about its text.
	const env = "a=${unset?CANARY}"
	outside := folder(t, files{".env": env, "sub/env": env, "part.yaml": "services: {a: {image: '${unset?CANARY}'}}"})
	t.Chdir(outside)
	t.Setenv("HOME", outside)
	const part = "services: {a: {image: a}}"
	for text, leadsOut := range map[string]bool{
		"include: [{path: part.yaml, ENV_FILE: " + outside + "/.env}]":       true,
		"include: [{<<: {Path: " + outside + "/part.yaml}}]":                 true,
		"include: [{path: part.yaml, project_directory: 1}]":                 true,
		"include: ['${PWD}/link/../part.yaml']":                              true,
		"include: [env.yaml]":                                                true,
		"include: [directory.yaml]":                                          true,
		"services: {web: {extends: {file: home.yaml, service: b}}}":          true,
		"include: [{path: part.yaml, env_file: own, project_directory: ./}]": false,
		"include: [anchored.yaml]":                                           false,
	} {
		dir := folder(t, files{
			"compose.yaml":   text,
			"part.yaml":      part,
			"~/part.yaml":    part,
			"own":            "a=b",
			"env.yaml":       "include: [{path: part.yaml, env_file: sub/env}]",
			"directory.yaml": "include: [{path: part.yaml, project_directory: .}]",
			"anchored.yaml":  "include: [{path: part.yaml, env_file: '${PWD}/own'}]",
			"home.yaml":      "services: {b: {extends: {file: ~/part.yaml, service: a}}}",
		})
		must.NoError(t, os.Symlink(outside, filepath.Join(dir, "1")))
		must.NoError(t, os.Symlink(filepath.Join(outside, "sub"), filepath.Join(dir, "link")))
		if got := said(t, dir, projectfile.Options{}); strings.Contains(got, "CANARY") != leadsOut {
			t.Errorf("%s without a root: %q", text, got)
		}
		got := said(t, dir, projectfile.Options{PreviewRoot: dir})
		if strings.Contains(got, "CANARY") || (!leadsOut && strings.Contains(got, "refused")) {
			t.Errorf("%s in a preview: %q", text, got)
		}
	}
}
