package ui

import (
	_ "embed"
	"fmt"
	"os"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	cdpruntime "github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"waypoint/api/jobpb"
	"waypoint/test/must"
)

// axe finds what keeps people with disabilities out.
//
//go:embed testdata/axe.min.js
var axe string

// problems runs axe and lists what it finds.
const problems = `axe.run({resultTypes: ["violations"]}).then(found => found.violations.map(v => v.id + ": " + v.help + "\n" + v.nodes.map(n => "  " + n.html + " " + n.failureSummary).join("\n")).join("\n"))`

// TestPagesAreAccessible looks at every page in both themes, on a desk and on a phone.
func TestPagesAreAccessible(t *testing.T) {
	look(open(t), "login", "/login", `document.getElementById("token") !== null`)
	b := open(t)
	b.login(site.Token, "/")
	b.expect("status of 404")
	for name, path := range map[string]string{
		"overview": "/", "deployment": "/p/hello/web/v2", "error": "/p/hello/web/v99", "data": "/data", "jobs": "/jobs", "job": "/jobs/" + lastJob(t),
		"logs": "/p/hello/web/logs", "compare": "/p/hello/web/compare/v1/v2",
		"config": "/p/hello/web/config", "variable": "/p/hello/web/config/variable", "scale": "/p/hello/web/scale",
		"upgrade": "/cluster/upgrade", "access": "/access", "new-token": "/access/new", "new-runner-token": "/access/new?kind=runner",
	} {
		look(b, name, path, `document.querySelector("h1") !== null`)
	}
	look(b, "cluster", "/cluster", `/Drain loki\W+Failing/.test(document.querySelector("[aria-labelledby=logs]")?.textContent)`)
	look(b, "app", "/p/hello/web", `document.querySelector("td[data-label=Memory]")?.innerText.includes("MiB") === true`)
	look(b, "history", "/p/hello/web/history", `document.querySelector(".plot[aria-label^='Memory: peak'] path") !== null`)
	b.expect("beforeunload") // nobody has touched the page
	look(b, "exec", "/p/hello/web/exec", `(() => {
		const [button, text] = [document.querySelector("#start button"), document.getElementById("session").textContent];
		if (!text.includes("Starting") && !text.includes("Runs in")) button.click();
		return text.includes("Runs in");
	})()`)
}

// look opens a page, and inspects it once an expression is true there.
func look(b *browser, name, path, ready string) {
	b.t.Helper()
	b.do("open "+name, chromedp.Navigate(b.base+path))
	b.poll(ready)
	inspect(b, name)
}

// view is a width of the screen with a theme. The layout depends on the one and colors on the other, so two views
// show all of both.
type view struct {
	width int64
	theme string
}

// inspect checks the page that is open. With WAYPOINT_TEST_PICTURES it does so in all four views, and takes pictures.
func inspect(b *browser, name string) {
	b.t.Helper()
	await := func(p *cdpruntime.EvaluateParams) *cdpruntime.EvaluateParams { return p.WithAwaitPromise(true) }
	b.do("load axe", chromedp.Evaluate(axe+";0", nil))
	views, pictures := []view{{1440, "light"}, {390, "dark"}}, os.Getenv("WAYPOINT_TEST_PICTURES") != ""
	if pictures {
		views = append([]view{{1440, "dark"}, {390, "light"}}, views...)
	}
	for _, v := range views {
		shot := fmt.Sprintf("%s-%d-%s", name, v.width, v.theme)
		var found string
		var wide bool
		b.do("check "+shot,
			emulation.SetEmulatedMedia().WithFeatures([]*emulation.MediaFeature{
				{Name: "prefers-color-scheme", Value: v.theme}, {Name: "prefers-reduced-motion", Value: "reduce"}, // axe must not see colors that change
			}),
			chromedp.EmulateViewport(v.width, 900), chromedp.Evaluate(problems, &found, await),
			chromedp.Evaluate(`document.documentElement.scrollWidth > innerWidth`, &wide))
		if found != "" {
			b.t.Errorf("%s:\n%s", shot, found)
		}
		if wide {
			b.t.Errorf("%s is wider than the screen", shot)
		}
		if pictures || found != "" || wide {
			b.picture(shot)
		}
	}
}

// lastJob returns the ID of the newest job.
func lastJob(t *testing.T) string {
	t.Helper()
	var list jobpb.ListResponse
	must.NoError(t, site.Query(t.Context(), &list, "job", "list"))
	return list.GetJobs()[0].GetId()
}

// brokenWords lists the words in tables that stand on two lines, and the links to apps that share one.
const brokenWords = `(() => {
	const found = [], range = document.createRange(), texts = document.createTreeWalker(document.querySelector("main"), NodeFilter.SHOW_TEXT);
	for (let text; text = texts.nextNode();) {
		if (!text.parentElement.closest("tbody, .projects") || text.parentElement.closest(".url")) continue;
		for (const word of text.data.matchAll(/\b[A-Za-z]{2,12}\b/g)) {
			range.setStart(text, word.index);
			range.setEnd(text, word.index + word[0].length);
			if (range.getClientRects().length > 1) found.push(word[0]);
		}
	}
	for (const link of document.querySelectorAll(".url a + a")) {
		if (link.getClientRects()[0].top < link.previousElementSibling.getBoundingClientRect().bottom) found.push(link.textContent);
	}
	return found.join(" ") + (document.documentElement.scrollWidth > innerWidth ? " (wider than the screen)" : "");
})()`

// TestLongTextLeavesOtherCellsReadable gives rows a long error or a second URL in the browser, and looks before the page is updated.
func TestLongTextLeavesOtherCellsReadable(t *testing.T) {
	const longError = `document.querySelector('tbody tr:has(button) td, .instances td[data-label="State"], td[data-label="State"]:has(> span > .state)').insertAdjacentHTML("beforeend",
		'<span class="muted">' + "the build has failed: ".repeat(100) + "0".repeat(300) + "</span>");`
	b := open(t)
	b.login(site.Token, "/")
	for path, change := range map[string]string{
		"/":            `document.querySelector(".projects p").outerHTML = "<p class='url'><a href='/'>a.test</a><a href='/'>b.test</a></p>";`,
		"/p/hello/web": longError,
		"/jobs":        longError,
	} {
		var found string
		b.do("open "+path, chromedp.EmulateViewport(1024, 900), chromedp.Navigate(b.base+path))
		b.poll(`document.querySelector("tbody, .projects") !== null`)
		if b.do("check "+path, chromedp.Evaluate(change+brokenWords, &found)); found != "" {
			t.Errorf("%s breaks or joins: %s", path, found)
		}
	}
}
