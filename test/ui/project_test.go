package ui

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"

	"waypoint/api/deploymentpb"
	"waypoint/internal/git/gittest"
	"waypoint/test/must"
)

// storeCommand is the argument with which this binary is an app of the project store.
const storeCommand = "serve-store"

// serveStore answers GET, and fails for other methods.
func serveStore() int {
	fmt.Println(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if r.Method != http.MethodGet {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})))
	return 1
}

const storeApp = `
app %q {
  %s
  build {
    use "noop" {}
  }
  deploy {
    use "local" { command = [%q, %q] }
  }
}
`

// deployStore deploys two apps from a repository, a second version of one, and a preview.
func deployStore(t *testing.T) {
	self, err := filepath.Abs(os.Args[0])
	must.NoError(t, err)
	repo := gittest.New(t)
	repo.Commit(map[string]string{"waypoint.hcl": "project = \"store\"\npreview { from = \"default\" }\n" +
		fmt.Sprintf(storeApp, "api", "", self, storeCommand) +
		fmt.Sprintf(storeApp, "web", `config { env = { API = "http://api:3000" } }`, self, storeCommand)})
	run := func(args ...string) {
		cmd := site.Command(context.Background(), args...)
		cmd.Dir = repo.Dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v: %v\n%s", args, err, out)
		}
	}
	t.Cleanup(func() {
		run("preview", "destroy", "-auto-approve", "7")
		run("destroy", "-auto-approve")
		run("project", "destroy", "-auto-approve", "store")
	})
	run("up")
	repo.Git("commit", "--allow-empty", "--author=Ann Lee <ann@example.com>", "-m", "Show prices with <tax>")
	run("up", "-app=web", "-force")
	run("preview", "up", "7", "-title=A <b>bold</b> cart", "-branch=cart<i>", "-link=https://git.example.com/store/pulls/7")
}

// addressOfStore asks the cluster for the URL of the app web, because its hostname depends on which names were free.
func addressOfStore(t *testing.T, workspace string) *url.URL {
	t.Helper()
	var status deploymentpb.StatusResponse
	must.NoError(t, site.Query(t.Context(), &status, "status", "-project=store", "-app=web", "-workspace="+workspace))
	address, err := url.Parse(status.GetApps()[0].GetUrls()[0])
	must.NoError(t, err)
	return address
}

func TestFromAProjectToTheRequestsOfItsApp(t *testing.T) {
	deployStore(t)
	address := addressOfStore(t, "default")
	for _, node := range site.Nodes {
		_, err := node.Get(t.Context(), address.Host)
		must.NoError(t, err)
	}
	if _, err := site.Nodes[0].Post(t.Context(), address.Host, ""); err == nil {
		t.Fatal("the app has not failed")
	}

	b := open(t)
	b.login(site.Token, "/p/store?workspace=staging")
	b.shows("Nothing is deployed in the workspace staging")
	inspect(b, "project-empty")
	mouse{}.press(b, "default")
	b.poll(`document.getElementById("app-web").innerText.includes("Uses api")`)
	b.shows("Preview of #7")
	b.shows("A <b>bold</b> cart")
	b.shows("cart<i>")
	inspect(b, "project")

	keyboard{}.press(b, "web")
	b.shows("Show prices with <tax>")
	b.shows("Ann Lee")
	b.shows("25.0% of requests")
	b.poll(`/^\/\s+1 failed$/.test(document.querySelector("#failing-paths li").innerText)`)
	inspect(b, "app-requests")
	var height int
	b.do("measure", chromedp.EmulateViewport(390, 900), chromedp.Evaluate("document.documentElement.scrollHeight", &height))
	if height > 2100 {
		t.Errorf("the page is %d pixels long on a phone", height)
	}

	mouse{}.press(b, "Failed requests")
	b.poll(`lines.length === 1 && document.querySelector("#log .failed").innerText.includes("POST / 500")`)
	inspect(b, "failed-requests")

	t.Log("a visitor of the preview logs in, and comes back to the same page")
	address = addressOfStore(t, "pr-7")
	preview := address.String() + "cart?item=1"
	b = open(t)
	b.expect("-pr-7.")
	b.expect("a request to https://127.") // The link leads to the UI of the server that has answered.
	b.do("open the preview", chromedp.Navigate(preview))
	mouse{}.press(b, "Log in")
	b.focus("#token")
	b.do("paste the token", input.InsertText(site.Token))
	mouse{}.press(b, "Log in")
	b.poll(fmt.Sprintf(`location.href === %q && document.body.innerText === ""`, preview))
}
