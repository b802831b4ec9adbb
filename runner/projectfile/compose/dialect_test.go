package compose_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/BurntSushi/toml"
	"pgregory.net/rapid"

	"waypoint/runner/projectfile"
	"waypoint/runner/projectfile/compose"
	"waypoint/test/must"
)

// describer is a provider whose generated values say how they would be made.
type describer struct{}

func (describer) Run([]string, string) (string, error) { return "", os.ErrInvalid }
func (describer) Hide(...string)                       {}

func (describer) Generate(variables []projectfile.Generated) (map[string]string, error) {
	values := map[string]string{}
	for _, v := range variables {
		values[v.Name] = "<" + v.Name + ": " + v.Recipe.String() + v.Recipe.Claims + v.Recipe.SignedWith + ">"
	}
	return values, nil
}

func (describer) URLs(_, wanted []string) (map[string]string, error) {
	urls := map[string]string{}
	for _, app := range wanted {
		urls[app] = "https://" + strings.ReplaceAll(app, ":", "-") + ".test:8443/"
	}
	return urls, nil
}

// fromTemplate returns the project that "init -from" makes of the files, and what it says about them.
func fromTemplate(t *testing.T, all files, shell map[string]string) (*projectfile.Project, string) {
	t.Helper()
	draft, err := projectfile.FromCompose(folder(t, all), compose.Options{IsTemplate: true, Values: shell})
	must.NoError(t, err)
	must.NoError(t, os.WriteFile(draft.Path, draft.Text, 0o600))
	return load(t, draft.Path, projectfile.Options{Provider: describer{}, Placeholders: true}), told(draft)
}

const coolifyTemplate = `# slogan: Notes for two.
# port: 4000
services:
  notes:
    image: notes
    environment: &shared
      - SERVICE_URL_NOTES
      - BASE=https://${SERVICE_FQDN_NOTES}/in
      - HOST=$SERVICE_FQDN_NOTES
      - FILES=${SERVICE_URL_FILES_9000}
      - DB=pg://${SERVICE_USER_DB}:${SERVICE_PASSWORD_64_DB}@${SERVICE_NAME_DB}/${DB_NAME}
      - ANON=$SERVICE_SUPABASEANON_KEY
      - KEY=${SERVICE_HEX_32_KEY}
      - MAIL=${MAIL:?}
    volumes:
      - notes/data/:/data
      - { type: bind, source: ./cache, target: /cache, is_directory: true }
      - type: bind
        source: ./start.sh
        target: /start.sh
        content: |
          echo "${SERVICE_REALBASE64_SALT}" $$ %{a}
  worker:
    image: notes
    exclude_from_hc: true
    environment:
      <<: *shared
      ROLE: worker
  files:
    image: store
    ports: ["8080:8080"]
    environment: [SERVICE_URL_FILES_9000, SERVICE_URL_ADMIN_9001]
  db:
    image: postgres
    volumes: [{ type: volume, source: db, target: /var/lib/postgresql/data }]
    environment:
      POSTGRES_DB: ${DB_NAME:-notes}
      POSTGRES_PASSWORD: $SERVICE_PASSWORD_64_DB
`

func TestTemplateOfCoolify(t *testing.T) {
	p, said := fromTemplate(t, files{"compose.yaml": coolifyTemplate}, nil)
	equal(t, "entrances", entrances(p), "files 8080/tcp:8080, files url:9000, notes url:4000")
	equal(t, "missing", p.Missing, []string{"MAIL"})
	const password = "<SERVICE_PASSWORD_64_DB: password of length 64>"
	notes := deployed(t, p, "notes")
	equal(t, "environment", notes.StaticEnvironment, map[string]string{
		"SERVICE_URL_NOTES": "https://notes.test:8443",
		"BASE":              "https://notes.test:8443/in",
		"HOST":              "notes.test",
		"FILES":             "https://files.test:8443",
		"DB":                "pg://<SERVICE_USER_DB: user of length 16>:" + password + "@db/notes",
		"ANON":              `<SERVICE_SUPABASEANON_KEY: jwt{"iss":"supabase","role":"anon"}SERVICE_PASSWORD_JWT>`,
		"KEY":               "<SERVICE_HEX_32_KEY: hex of length 32>",
		"MAIL":              "1",

		"SERVICE_REALBASE64_SALT":            "<SERVICE_REALBASE64_SALT: base64 of length 32>",
		"WAYPOINT_ENTRYPOINT_REQUIRE_CONFIG": "1",
	})
	equal(t, "mounts", [][]string{notes.Volumes, notes.Binds}, [][]string{{"notes-data:/data"}, {"./cache:/cache"}})
	equal(t, "files", p.App("notes").Files, []projectfile.File{
		{Name: "START_SH", Path: "/start.sh", Content: "echo \"${SERVICE_REALBASE64_SALT}\" $$ %{a}\n", Mode: 0o755},
	})
	equal(t, "database", deployed(t, p, "db").StaticEnvironment,
		map[string]string{"POSTGRES_DB": "notes", "POSTGRES_PASSWORD": password})
	equal(t, "role", deployed(t, p, "worker").StaticEnvironment["ROLE"], "worker")
	if !strings.Contains(said, "another URL, which leads to its port 9001") {
		t.Errorf("the second URL is not mentioned: %s", said)
	}
}

const dokployCompose = `services:
  web:
    image: web
    env_file: .env
    networks: [dokploy-network]
    volumes:
      - ../files/conf:/etc/web:ro
      - ../files/uploads:/uploads
      - cache:/cache
  api:
    image: api
    ports: ["9000"]
    environment:
      PASSWORD: ${DB_PASSWORD:-weak}
      ORIGIN: http://${DOMAIN}
volumes:
  cache: { name: web_cache }
`

const dokployManifest = `[variables]
main_domain = "${domain}"
db_password = "${password:20}"
secret = "${jwt:16}"
payload = '{"role": "anon", "exp": ${timestamps:2030-01-01T00:00:00Z}}'

[config]
mounts = []
env = [
  "DOMAIN=${main_domain}",
  "API=https://api-${main_domain}/v1",
  "DB_PASSWORD=${db_password}",
  "# a comment",
  "LANG='de'",
  "ADMIN=${email}",
  "ANON=${jwt:secret:payload}",
]

[[config.domains]]
serviceName = "web"
port = 3000
host = "${main_domain}"

[[config.domains]]
serviceName = "api"
port = "4000"
host = "api-${main_domain}"

[[config.mounts]]
filePath = "/conf/web.ini"
content = """
password = ${db_password}
home = ${HOME}
"""
`

func TestTemplateOfDokploy(t *testing.T) {
	all := files{"docker-compose.yml": dokployCompose, "template.toml": dokployManifest}
	p, _ := fromTemplate(t, all, map[string]string{"LANG": "C"})
	equal(t, "entrances", entrances(p), "api url:4000, web url:3000")
	const password = "<db_password: password of length 20>"
	web := deployed(t, p, "web")
	equal(t, "environment", web.StaticEnvironment, map[string]string{
		"DOMAIN": "web.test", "API": "https://api.test:8443/v1", "DB_PASSWORD": password, "LANG": "de",
		"ADMIN": "<ADMIN: user of length 16>@example.com",
		"ANON":  `<ANON: jwt{"exp":1893456000,"iss":"dokploy","role":"anon"}secret>`,

		"WAYPOINT_ENTRYPOINT_REQUIRE_CONFIG": "1",
	})
	equal(t, "binds", web.Binds, []string{"./files/uploads:/uploads"})
	equal(t, "volumes", web.Volumes, []string{"cache:/cache"})
	equal(t, "networks", len(web.Networks), 0)
	equal(t, "files", p.App("web").Files, []projectfile.File{{
		Name: "ETC_WEB_WEB_INI", Path: "/etc/web/web.ini", Content: "password = " + password + "\nhome = ${HOME}\n", Mode: 0o644,
	}})
	equal(t, "api", deployed(t, p, "api").StaticEnvironment,
		map[string]string{"PASSWORD": password, "ORIGIN": "https://web.test:8443"})
}

func TestWhatATemplateRequiresIsAskedForLater(t *testing.T) {
	p, _ := fromTemplate(t, files{
		"docker-compose.yml": "services:\n  web: {image: x, ports: ['33010:33010'], environment: ['A=${TOKEN:?}']}",
		"template.toml":      "[config.env]\nTOKEN = ''",
	}, nil)
	equal(t, "missing", p.Missing, []string{"TOKEN"})
	equal(t, "a port without a domain", entrances(p), "web 33010/tcp:33010")
}

func TestValuesThatMayHaveBeenDeployedStay(t *testing.T) {
	options := projectfile.Options{Provider: describer{}}
	dir := folder(t, files{"docker-compose.yml": dokployCompose, "template.toml": dokployManifest, ".env": "DOMAIN=old"})
	equal(t, "Dokploy", deployed(t, load(t, dir, options), "api").StaticEnvironment,
		map[string]string{"PASSWORD": "weak", "ORIGIN": "http://old"})
	dir = folder(t, files{".env": "SERVICE_PASSWORD_A=old", "compose.yaml": `services:
  web:
    image: x
    environment: [SERVICE_URL_WEB_80, A=$SERVICE_PASSWORD_A, "B=${SERVICE_PASSWORD_B:-weak}", C=$SERVICE_PASSWORD_C]`})
	equal(t, "Coolify", deployed(t, load(t, dir, options), "web").StaticEnvironment, map[string]string{
		"SERVICE_URL_WEB_80": "https://web.test:8443",
		"A":                  "old", "B": "weak", "C": "<SERVICE_PASSWORD_C: password of length 32>",
	})
}

func TestMistakesInTemplatesAreRefused(t *testing.T) {
	bomb := "[variables]\nv0 = 'x'\n"
	for n := 1; n < 30; n++ {
		bomb += fmt.Sprintf("v%d = '%s'\n", n, strings.Repeat(fmt.Sprintf("${v%d}", n-1), 10))
	}
	for manifest, want := range map[string]string{
		"[config]\nenv = [":                   "template.toml:2,1: ",
		bomb + "[config.env]\nA = '${v29}'":   "the values are larger than 16 MiB",
		"[config.env]\nA = \"\\u0000\"":       "A has a NUL byte",
		"[config.env]\nA = '${password}'":     "the value of A is not known before",
		"[config.env]\nA = 'x${password:16}'": "the value of A is not known before",
	} {
		dir := folder(t, files{
			"template.toml": manifest, "docker-compose.yml": "services:\n  web: {image: x, volumes: ['/$A:/data']}",
		})
		_, err := projectfile.FromCompose(dir, compose.Options{IsTemplate: true})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60s\ngot  %v\nwant %s", manifest, err, want)
		}
	}
}

func TestFilesOfTemplatesKeepTheirText(t *testing.T) {
	dir := folder(t, files{"docker-compose.yml": "services:\n  web: {image: x, volumes: ['../files/a:/a:ro']}"})
	parts := []string{"$", "%", "{", "}", "\\", "\"", "\n", "\r", "\t", " ", "EOT", "\n\u00a0EOT\n", "x", "~", "${p}"}
	rapid.Check(t, func(t *rapid.T) {
		content := strings.Join(rapid.SliceOfN(rapid.SampledFrom(parts), 1, 12).Draw(t, "parts"), "") + "\n"
		if strings.Contains(strings.ReplaceAll(content, "${p}", "_"), "${") && strings.Contains(content, "${p}") {
			t.Skip("an unknown reference may reach to the brace of the known one")
		}
		manifest, err := toml.Marshal(map[string]any{
			"variables": map[string]any{"p": "${uuid}"},
			"config":    map[string]any{"mounts": []any{map[string]any{"filePath": "a", "content": content}}},
		})
		if err == nil {
			err = os.WriteFile(dir+"/template.toml", manifest, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		p, err := projectfile.LoadProject(dir, projectfile.Options{Provider: describer{}})
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		if got, want := p.App("web").Files[0].Content, strings.ReplaceAll(content, "${p}", "<p: uuid>"); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	})
}
