package ui

import (
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"waypoint/test/harness"
	"waypoint/test/must"
)

func TestTargetsAreManagedByKeyboard(t *testing.T) {
	in := harness.NewInbox(t)
	b := open(t)
	b.login(site.Token, "/cluster/notifications/new")
	b.expect("status of 400")
	press := func(what, selector, keys string) {
		b.focus(selector)
		b.do(what, chromedp.KeyEvent(keys))
	}
	press("enter what is no URL", "#url", harness.InboxSecret+kb.Enter)
	b.shows("URL is not valid")
	hidden := `!document.documentElement.outerHTML.includes("` + harness.InboxSecret + `")`
	b.poll(hidden)
	inspect(b, "new-target")
	press("add a target", "#url", in.URL+kb.Tab+"ops"+kb.Enter)
	b.shows("Nothing sent yet")
	press("test it", `form[action$="/test"] button`, kb.Enter)
	b.shows("ops accepted the test message")
	_, err := in.Await(t.Context(), 1)
	must.NoError(t, err)
	b.poll(hidden)
	inspect(b, "notifications")
	press("remove it", `form[action$="/remove"] button`, kb.Enter)
	b.shows("No targets")

	b.do("open the history", chromedp.Navigate(b.base+"/p/hello/web/history"))
	b.poll(`document.querySelector('[data-label=By] [title^="Token "]').textContent !== ""`)
}
