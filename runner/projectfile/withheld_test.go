package projectfile

import (
	"strings"
	"testing"
)

func TestNoDefaultStandsInForAWithheldSecret(t *testing.T) {
	hcl := func(name, body string) map[string]string {
		return map[string]string{FileName: "project = \"p\"\nvariable \"" + name + "\" {\n" + body + "\n}", ".env": name + "=admin"}
	}
	compose := func(service, dotEnv string) map[string]string {
		text := "name: p\nservices:\n  web: {image: app, " + service + "}"
		return map[string]string{"compose.yaml": text, ".env": dotEnv, "web.env": "A=${ROOT_PW:-admin}"}
	}
	for name, c := range map[string]struct {
		files     map[string]string
		allSecret bool
		missing   string
	}{
		"a default":          {files: hcl("ROOT_PW", `default = "admin"`), missing: "ROOT_PW"},
		"an env_file":        {files: hcl("ROOT_PW", `env_file = ".env"`), missing: "ROOT_PW"},
		"sensitive":          {files: hcl("CODE", "default = \"a\"\nsensitive = true"), missing: "CODE"},
		"not sensitive":      {files: hcl("ROOT_PW", "default = \"a\"\nsensitive = false"), allSecret: true},
		"generated":          {files: hcl("ROOT_PW", `generate = "password"`)},
		"no secret":          {files: hcl("CODE", `default = "a"`)},
		"public data":        {files: hcl("CODE", `default = "a"`), allSecret: true, missing: "CODE"},
		"Compose default":    {files: compose(`environment: {A: "${ROOT_PW:-admin}"}`, ""), missing: "ROOT_PW"},
		"Compose empty":      {files: compose(`environment: [ROOT_PW]`, ""), missing: "ROOT_PW"},
		"Compose .env":       {files: compose(`command: [run, $ROOT_PW]`, "ROOT_PW=admin"), missing: "ROOT_PW"},
		"Compose env_file":   {files: compose(`env_file: web.env`, ""), missing: "ROOT_PW"},
		"Compose, no secret": {files: compose(`environment: {A: "${CODE:-a}"}`, "")},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			put(t, dir, c.files)
			options := Options{Withheld: Withheld{Names: []string{"CODE", "ROOT_PW"}, AllSecret: c.allSecret}}
			if c.missing != "" {
				_, err := LoadProject(In(dir, options), options)
				if err == nil || !strings.Contains(err.Error(), "-var "+c.missing+"=") {
					t.Errorf("the error is %v", err)
				}
				options.Given = map[string]string{c.missing: "chosen"}
			}
			loadFile(t, In(dir, options), options)
		})
	}
}
