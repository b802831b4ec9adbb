package projectfile

import (
	"slices"
	"strings"
	"testing"

	"waypoint/test/must"
)

// echoProvider answers a command with its words, and generates descriptions of the variables.
type echoProvider struct{ ran, hidden []string }

func (p *echoProvider) Run(command []string, _ string) (string, error) {
	p.ran = append(p.ran, command[0])
	return strings.Join(command, "+"), nil
}

func (p *echoProvider) Generate(variables []Generated) (map[string]string, error) {
	values := map[string]string{}
	for _, v := range variables {
		values[v.Name] = v.Recipe.String() + v.Recipe.Claims + v.Key + v.Given
	}
	return values, nil
}

func (p *echoProvider) URLs(_, wanted []string) (map[string]string, error) {
	urls := map[string]string{}
	for _, app := range wanted {
		urls[app] = "https://" + app + ".apps.test:8443/"
	}
	return urls, nil
}

func (p *echoProvider) Hide(secrets ...string) { p.hidden = append(p.hidden, secrets...) }

const provided = `
project = "p"
variable "token" {
  generate    = "jwt"
  signed_with = "key"
  claims      = { n = 1, role = workspace.name }
}
variable "key"   { command = ["vault", workspace.name] }
variable "given" { command = ["never"] }
variable "user" {
  generate = "user"
  length   = 8
}
app "x" {
  config {
    env = { ALL = "${var.token} | ${var.given} | ${var.user}" }
  }
}
`

func TestAProviderGivesValuesThatNoOtherSourceHas(t *testing.T) {
	provider := &echoProvider{}
	given := map[string]string{"given": "typed", "key": ""}
	project, err := LoadProject(write(t, provided), Options{Provider: provider, Given: given})
	must.NoError(t, err)
	const token = `jwt{"n":1,"role":"default"}vault+default`
	if got := project.App("x").Env["ALL"]; got != token+" | typed | user of length 8" {
		t.Errorf("the values are %s", got)
	}
	slices.Sort(provider.hidden)
	if !slices.Equal(provider.ran, []string{"vault"}) || !slices.Equal(provider.hidden, []string{token, "typed", "vault+default"}) {
		t.Errorf("ran %q and hid %q", provider.ran, provider.hidden)
	}
}

func TestWithoutAProviderValuesAreDeferred(t *testing.T) {
	project, err := LoadProject(write(t, provided), Options{Given: map[string]string{"given": "typed"}})
	must.NoError(t, err)
	if !slices.Equal(project.Deferred, []string{"token", "key", "user"}) || len(project.Missing) > 0 {
		t.Errorf("%q are deferred, and %q are missing", project.Deferred, project.Missing)
	}
}

func TestMistakesInProvidedVariablesRunNothing(t *testing.T) {
	for body, want := range map[string]string{
		`generate = "pasword"`:                     `"generate" must be one of ["password" `,
		"generate = \"hex\"\nlength = 4097":        `"length" must be between 1 and 4096`,
		"generate = \"uuid\"\nlength = 4":          `a generated uuid has no "length"`,
		"generate = \"hex\"\ndefault = \"a\"":      `set only one of`,
		"generate = \"hex\"\ncommand = [\"a\"]":    `set only one of`,
		`length = 3`:                               `"length" needs "generate"`,
		"generate = \"hex\"\nclaims = {}":          `need generate = "jwt"`,
		"generate = \"jwt\"\nclaims = [1]":         `The claims must be an object`,
		"generate = \"jwt\"\nsigned_with = \"x\"":  `"signed_with" must be the name`,
		"generate = \"jwt\"\nsigned_with = \"no\"": `"signed_with" must be the name`,
		`command = "vault read x"`:                 `The command must be a list`,
		`command = []`:                             `The command must be a list`,
		`command = ["a", null]`:                    `The command must be a list`,
	} {
		provider := &echoProvider{}
		text := "project = \"p\"\nvariable \"a\" { command = [\"a\"] }\nvariable \"x\" {\n" + body + "\n}\n"
		_, err := LoadProject(write(t, text), Options{Provider: provider})
		if err == nil || !strings.Contains(err.Error(), want) || len(provider.ran) > 0 {
			t.Errorf("%s: ran %q: %v", body, provider.ran, err)
		}
	}
}
