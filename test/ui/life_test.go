package ui

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"waypoint/api/gitpb"
	"waypoint/internal/git/gittest"
	"waypoint/test/must"
)

// diaryProject is a format for the directory that has psql. Its app has the variables of a database's image.
const diaryProject = `project = "diary"
variable "password" {
  generate = "password"
}
app "web" {
  config {
    env = { POSTGRES_USER = "ann", POSTGRES_PASSWORD = var.password, PATH = "%s:/usr/bin:/bin" }
  }
  build {
    use "exec" {
      command = ["mkdir", "www"]
      output  = "www"
    }
  }
  deploy {
    use "local" {
      command = ["sh", "-c", "exec busybox httpd -f -p $PORT -h ${artifact.path}"]
    }
  }
}
`

// cli runs a command that must succeed, and returns its output.
func cli(t *testing.T, args ...string) string {
	t.Helper()
	printed, err := site.Run(t.Context(), args...)
	must.NoError(t, err)
	return strings.TrimSpace(printed)
}

// Package test/restore has the same with a bucket, volumes and a real database.
func TestASiteIsLookedAfterAndDeleted(t *testing.T) {
	dir := t.TempDir()
	const psql = "#!/bin/sh\nread -r line; echo \"$line from $1 with $PGPASSWORD\"\n"
	must.NoError(t, os.WriteFile(filepath.Join(dir, "psql"), []byte(psql), 0o755))
	file := filepath.Join(dir, "waypoint.hcl")
	must.NoError(t, os.WriteFile(file, fmt.Appendf(nil, diaryProject, dir), 0o600))
	cli(t, "project", "apply", "diary", "-new", "-file="+file)
	for _, workspace := range []string{"default", "staging"} {
		cli(t, "up", "-remote", "-project=diary", "-workspace="+workspace)
	}
	password := cli(t, "secret", "get", "-project=diary", "password")
	b := open(t)
	b.login(site.Token, "/p/diary")
	inspect(b, "life-project")
	showsASecret(b, password)
	pastesVariables(b)
	addsASchedule(b)
	opensAConsole(b, password)
	deletesTheSite(b)
}

func showsASecret(b *browser, password string) {
	mouse{}.press(b, "Settings")
	b.reaches("Staging copy")
	inspect(b, "life-settings")
	keyboard{}.press(b, "Generated secrets")
	b.reaches("password of length 32")
	b.poll(fmt.Sprintf("!document.documentElement.outerHTML.includes(%q)", password))
	keyboard{}.press(b, "Show password")
	b.shows(password)
	inspect(b, "life-secret")
}

func pastesVariables(b *browser) {
	b.do("open the variables", chromedp.Navigate(b.base+"/p/diary/web/config"))
	mouse{}.press(b, "Paste a .env file")
	mouse{}.fill(b, "Variables", "# mail\nexport HOST=mail.test\nKEY=ab$cd\nstray\n")
	mouse{}.press(b, "Review the changes")
	b.shows("KEY lacks a part")
	b.shows("Line 4 is skipped")
	inspect(b, "life-env")
	b.replaceValue("text", "HOST=mail.test\nKEY='ab$cd\nef'\n")
	mouse{}.press(b, "Save the variables") // The changed text is reviewed again.
	b.poll(`!document.body.innerText.includes("lacks a part") && document.getElementById("changes") !== null`)
	mouse{}.press(b, "Save the variables")
	b.reaches("Add variable")
	if got := cli(b.t, "config", "get", "-project=diary", "-app=web", "-show", "-json", "KEY"); !strings.Contains(got, `ab$cd\nef`) {
		b.t.Errorf("the variable is %q", got)
	}
}

func addsASchedule(b *browser) {
	h := mouse{}
	b.expect("status of 400")
	b.do("open the project", chromedp.Navigate(b.base+"/projects/diary/settings"))
	h.press(b, "Add a schedule")
	h.fill(b, "Command", `echo "$HOST"`)
	b.replaceValue("cron", "at night")
	h.press(b, "Insert into the file")
	b.shows("times of the schedule are wrong")
	inspect(b, "life-snippet")
	b.replaceValue("cron", "@daily")
	h.press(b, "Insert into the file")
	b.shows("These lines are new")
	inspect(b, "life-editor")
	h.press(b, "Save and check")
	h.press(b, "Deploy now")
	b.reaches("is deployed")
	if got := cli(b.t, "schedule", "run", "-project=diary", "-app=web", "nightly"); !strings.Contains(got, "mail.test") {
		b.t.Errorf("the schedule prints %q", got)
	}
}

func opensAConsole(b *browser, password string) {
	b.do("open the console", chromedp.EmulateViewport(1440, 900), chromedp.Navigate(b.base+"/projects/diary/console/web"))
	b.poll(`connection.socket.readyState === WebSocket.OPEN`)
	mouse{}.press(b, "Start")
	b.shows("Runs in")
	b.do("type", chromedp.KeyEvent("SELECT 1"+kb.Enter))
	b.shows("exited with code 0")
	b.poll(fmt.Sprintf(`terminal.buffer.normal.getLine(1).translateToString().includes("SELECT 1 from --username=ann with %s")`, password))
	inspect(b, "life-console")
	if got := cli(b.t, "database", "connect", "-project=diary", "web"); !strings.HasSuffix(got, password) {
		b.t.Errorf("the command's client prints %q", got)
	}
}

// countWebSockets gives each later page the variable webSockets, which is how many it has opened.
func countWebSockets(b *browser) {
	const script = `window.webSockets = 0;
		WebSocket = class extends WebSocket { constructor(address) { super(address); webSockets++; } };`
	b.do("count WebSockets", chromedp.ActionFunc(func(ctx context.Context) error {
		_, err := page.AddScriptToEvaluateOnNewDocument(script).Do(ctx)
		return err
	}))
}

func deletesTheSite(b *browser) {
	h := mouse{}
	b.do("open the workspace", chromedp.Navigate(b.base+"/projects/diary/settings?workspace=staging"))
	h.press(b, "Delete workspace staging")
	h.fill(b, "Type staging to confirm", "diary")
	h.press(b, "Delete the workspace")
	b.shows("nothing was done")
	h.fill(b, "Type staging to confirm", "staging")
	h.press(b, "Delete the workspace")
	b.reaches("Workspace staging is deleted")
	inspect(b, "life-deleted-workspace")

	// A link to the last step deletes nothing, and its button spares a project that still has apps.
	b.expect("status of 409")
	b.do("follow a link", chromedp.Navigate(b.base+"/projects/diary/delete/progress?step=destroy"))
	countWebSockets(b)
	h.press(b, "Delete the project")
	b.reaches("has changed since you confirmed")
	b.poll("webSockets === 0") // A live update would replace the error with the button.

	b.do("open the project", chromedp.Navigate(b.base+"/projects/diary/settings"))
	h.press(b, "Delete project")
	b.reaches("no bucket for a last backup, so this is final")
	b.shows("apps: web")
	inspect(b, "life-delete")
	keyboard{}.fill(b, "Type diary to confirm", "diary")
	keyboard{}.press(b, "Delete the project")
	b.reaches("No deleted site has backups")
	inspect(b, "life-deleted-sites")
	if projects := cli(b.t, "project", "list"); strings.Contains(projects, "diary") {
		b.t.Errorf("the projects are %q", projects)
	}
}

func TestTheWebhookGetsASecret(t *testing.T) {
	repo := gittest.New(t)
	repo.Commit(map[string]string{"README": "nothing to deploy"})
	cli(t, "project", "apply", "hooked", "-new", "-git="+repo.HTTP("me", "open-sesame", nil))
	destroyProjectLater(t, "hooked")
	b := open(t)
	b.login(site.Token, "/projects/hooked/settings")
	keyboard{}.press(b, "Set up the webhook")
	b.reaches(gitpb.WebhookPath + "hooked")
	keyboard{}.press(b, "Generate a secret")
	b.shows("it is not shown again")
	inspect(b, "life-webhook")
	var secret string
	b.do("read the secret", chromedp.Text("#secret", &secret, chromedp.ByQuery))
	for text, isAccepted := range map[string]bool{secret: true, "wrong": false} {
		address := "http://" + site.Nodes[0].URL + gitpb.WebhookPath + "hooked"
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, address, strings.NewReader("{}"))
		must.NoError(t, err)
		request.Header.Set("X-Gitlab-Token", text)
		answer, err := http.DefaultClient.Do(request)
		must.NoError(t, err)
		answer.Body.Close()
		if (answer.StatusCode == http.StatusNoContent) != isAccepted {
			t.Errorf("the secret %q gets the status %d", text, answer.StatusCode)
		}
	}
}
