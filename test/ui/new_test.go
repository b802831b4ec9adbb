package ui

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"waypoint/internal/git/gittest"
	"waypoint/test/must"
)

// webProject returns a project file whose app serves a prefix and a secret.
func webProject(name, prefix string) string {
	return fmt.Sprintf(`project = %q
variable "word" {
  description = "What the page says."
  sensitive   = true
}
app "web" {
  build {
    use "exec" {
      command = ["sh", "-c", "mkdir www && echo %s ${var.word} | tee www/index.html"]
      output  = "www"
    }
  }
  deploy {
    use "local" {
      command = ["sh", "-c", "exec busybox httpd -f -p $PORT -h ${artifact.path}"]
    }
  }
}
`, name, prefix)
}

func destroyProjectLater(t *testing.T, name string) {
	t.Cleanup(func() {
		for _, args := range [][]string{{"destroy", "-auto-approve", "-project=" + name}, {"project", "destroy", "-auto-approve", name}} {
			_, err := site.Run(context.Background(), args...)
			must.NoError(t, err)
		}
	})
}

// reaches waits until a page with the text has loaded, so that the tab key finds all of it.
func (b *browser) reaches(text string) {
	b.t.Helper()
	b.poll(fmt.Sprintf(`document.readyState === "complete" && document.body.innerText.includes(%q)`, text))
}

func (b *browser) replaceValue(id, text string) {
	b.t.Helper()
	b.do("change "+id, chromedp.Evaluate(fmt.Sprintf("document.getElementById(%q).value = %q", id, text), nil))
}

// endsAtURL waits for the end of a deployment, and checks what its URL serves.
func (b *browser) endsAtURL(want string) {
	b.t.Helper()
	b.reaches("is deployed")
	var host string
	b.do("read the URL", chromedp.Evaluate(`document.querySelector(".deployed .url a").hostname`, &host))
	if got, err := site.Nodes[0].Get(b.t.Context(), host); err != nil || !strings.Contains(got, want) {
		b.t.Fatalf("%s serves %q, %v; want %q", host, got, err, want)
	}
}

func TestNewProjectFromAPastedFileByKeyboard(t *testing.T) {
	b, h := open(t), keyboard{}
	b.login(site.Token, "/new")
	h.press(b, "Paste a file A Compose file, or a template of Coolify or Dokploy")
	b.reaches("More files")
	h.fill(b, "Project name", "pasted")
	h.fill(b, "Compose file, template or waypoint.hcl", webProject("pasted", "first"))
	h.press(b, "Create and check")
	destroyProjectLater(t, "pasted")
	b.reaches("What the page says.")
	h.fill(b, "word", "hunter2")
	h.press(b, "Deploy now")
	b.endsAtURL("first hunter2")
	b.shows("first ***")
	inspect(b, "new-deployed")

	h.press(b, "Add a domain")
	b.reaches("Assigned by the cluster")
	h.fill(b, "Domain", "pasted.test")
	h.press(b, "Add the domain")
	b.reaches("//pasted.test")
	inspect(b, "domains")
	h.press(b, "Remove pasted.test")
	b.reaches("no longer reach")
	h.fill(b, "Type the domain to confirm", "pasted.test")
	h.press(b, "Remove the domain")
	b.poll(`document.querySelectorAll("tbody tr").length === 1`)

	_, err := site.Run(t.Context(), "up", "-remote", "-project=pasted", "-var=word=other")
	must.NoError(t, err)
	b.do("edit the file", chromedp.Navigate(b.base+"/projects/pasted/source"))
	b.poll(`document.getElementById("text").value.includes("echo first")`)
	b.replaceValue("text", webProject("pasted", "second"))
	h.press(b, "Save and check")
	b.reaches("with its own values for word")
	b.poll(`!document.documentElement.outerHTML.includes("hunter2")`)
	h.focus(b, "Replace it with what this page shows")
	b.do("confirm", chromedp.KeyEvent(" "))
	h.press(b, "Deploy now")
	b.endsAtURL("second hunter2")
}

func TestNewProjectFromAPrivateRepository(t *testing.T) {
	repo := gittest.New(t)
	repo.Commit(map[string]string{"waypoint.hcl": webProject("cloned", "checked")})
	b, h := open(t), mouse{}
	b.login(site.Token, "/new")
	h.fill(b, "Project name", "cloned")
	h.fill(b, "Repository URL", repo.HTTP("me", "open-sesame", nil))
	h.press(b, "Create and check")
	destroyProjectLater(t, "cloned")
	b.reaches("Edit the source")
	inspect(b, "new-failed")
	h.press(b, "Edit the source")
	h.click(b, `//summary[.="Private repository"]`)
	h.fill(b, "User for HTTPS", "me")
	h.fill(b, "Token or password", "open-sesame")
	inspect(b, "new-git")
	h.press(b, "Save and check")
	h.fill(b, "word", "hello")
	repo.Commit(map[string]string{"waypoint.hcl": webProject("cloned", "newer")})
	h.press(b, "Deploy now")
	b.endsAtURL("checked hello")
	b.do("deploy again", chromedp.Navigate(b.base+"/projects/cloned/deploy"))
	h.press(b, "Deploy now")
	b.endsAtURL("newer hello")
}

func TestTheFilesThatARepositoryGetsAreEdited(t *testing.T) {
	repo := gittest.New(t)
	repo.Commit(map[string]string{"package.json": `{"scripts": {"start": "node server.js"}}`})
	b, h := open(t), mouse{}
	b.login(site.Token, "/new")
	h.fill(b, "Project name", "detected")
	h.fill(b, "Repository URL", repo.HTTP("me", "open-sesame", nil))
	h.click(b, `//summary[.="Private repository"]`)
	h.fill(b, "User for HTTPS", "me")
	h.fill(b, "Token or password", "open-sesame")
	h.press(b, "Create and check")
	destroyProjectLater(t, "detected")
	b.reaches("Files for the repository")
	h.click(b, `//summary[.="Dockerfile"]`)
	b.poll(`document.getElementById("file-Dockerfile").value.includes("FROM node:")`)
	inspect(b, "new-added-files")
	b.replaceValue("file-waypoint.hcl", webProject("detected", "edited"))
	h.press(b, "Check again")
	b.reaches("What the page says.")
	h.fill(b, "word", "hello")
	h.press(b, "Deploy now")
	b.endsAtURL("edited hello")
}

func TestNewProjectLeavesOthersAloneAndCanBeDiscarded(t *testing.T) {
	const template = `name: hello
services:
  ghost:
    image: ghost:${VERSION:-5}
    volumes: ["content:/var/lib/ghost/content"]
    environment:
      - SERVICE_URL_GHOST_2368
      - DB_PASSWORD=$SERVICE_PASSWORD_DB
      - MAIL_PASSWORD=${MAIL_PASSWORD:?}
      - MAIL_FROM=${MAIL_FROM}
`
	b, h := open(t), mouse{}
	b.expect("status of 409")
	b.login(site.Token, "/new?from=paste")
	h.fill(b, "Project name", "hello")
	h.fill(b, "Compose file, template or waypoint.hcl", template)
	h.press(b, "Create and check")
	b.shows("already exists")
	inspect(b, "new-paste")
	b.replaceValue("name", "blog")
	h.press(b, "Create and check")
	b.reaches("Generated for you: SERVICE_PASSWORD_DB")
	inspect(b, "new-review")
	h.fill(b, "MAIL_FROM", "ann@example.com")
	h.press(b, "Check again")
	b.reaches("Variables that have a value (2)")
	h.click(b, `//summary[.="Discard this project"]`)
	h.fill(b, "Type blog to delete the project with its stored files and variables", "blog")
	h.press(b, "Discard")
	b.reaches("Repository URL")
	if out, err := site.Run(t.Context(), "project", "list"); err != nil || strings.Contains(out, "blog") {
		t.Errorf("the projects are %q, %v", out, err)
	}
	look(b, "new-no-source", "/projects/hello/deploy", `document.body.innerText.includes("does not have this project's files")`)
}
