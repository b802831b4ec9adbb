package ui

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/cdproto/target"
	"github.com/chromedp/chromedp"

	"waypoint/internal/wait"
	"waypoint/test/must"
)

// patience bounds each wait for a page.
const patience = 30 * time.Second

// browser is a page in a Chromium, with cookies of its own. A test fails if a page logs an error, breaks the policy or asks
// another site for anything.
type browser struct {
	t    *testing.T
	ctx  context.Context
	base string

	mu      sync.Mutex
	allowed []string // parts of errors that the test expects
}

func open(t *testing.T) *browser {
	t.Helper()
	// A page with cookies of its own needs a new window, which chromedp does not ask for.
	chromium := cdp.WithExecutor(site.chromium, chromedp.FromContext(site.chromium).Browser)
	cookies, err := target.CreateBrowserContext().WithDisposeOnDetach(true).Do(chromium)
	must.NoError(t, err)
	tab, err := target.CreateTarget("about:blank").WithBrowserContextID(cookies).WithNewWindow(true).Do(chromium)
	must.NoError(t, err)
	ctx, cancel := chromedp.NewContext(site.chromium, chromedp.WithTargetID(tab))
	t.Cleanup(cancel)
	must.NoError(t, chromedp.Run(ctx)) // the page ends with the context of its first call
	b := &browser{t: t, ctx: ctx, base: address("")}
	chromedp.ListenTarget(ctx, b.event)
	t.Cleanup(func() {
		if t.Failed() {
			var page string
			_ = chromedp.Run(ctx, chromedp.Evaluate("location.href + ' shows:\\n' + document.body.innerText", &page)) // for the message only
			t.Log(page)
		}
	})
	return b
}

// expect allows errors that contain the text, such as those of a lost server.
func (b *browser) expect(text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.allowed = append(b.allowed, text)
}

func (b *browser) event(event any) {
	switch event := event.(type) {
	case *log.EventEntryAdded:
		if event.Entry.Level == log.LevelError {
			b.complain(event.Entry.Text + " " + event.Entry.URL)
		}
	case *page.EventJavascriptDialogOpening: // "Revoke this token?"
		go func() { _ = chromedp.Run(b.ctx, page.HandleJavaScriptDialog(true)) }()
	case *runtime.EventExceptionThrown:
		b.complain(event.ExceptionDetails.Error())
	case *network.EventRequestWillBeSent:
		if to, err := url.Parse(event.Request.URL); err != nil || to.Scheme != "data" && to.Host != strings.TrimPrefix(b.base, "https://") {
			b.complain("a request to " + event.Request.URL)
		}
	}
}

func (b *browser) complain(text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, part := range b.allowed {
		if strings.Contains(text, part) {
			return
		}
	}
	b.t.Errorf("the browser reports: %s", text)
}

// do carries out actions, and shows the page if they do not succeed in time.
func (b *browser) do(what string, actions ...chromedp.Action) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, wait.Scaled(patience))
	defer cancel()
	err := chromedp.Run(ctx, actions...)
	if err == nil {
		return
	}
	ctx, cancel = context.WithTimeout(b.ctx, wait.Scaled(patience))
	defer cancel()
	var at, text string
	_ = chromedp.Run(ctx, chromedp.Location(&at), chromedp.Text("body", &text)) // for the message only
	b.t.Fatalf("%s: %v\nthe page %s shows:\n%s", what, err, at, text)
}

// login logs in with a token and shows the page at path.
func (b *browser) login(token, path string) {
	b.t.Helper()
	b.do("open "+path, chromedp.Navigate(b.base+path))
	b.focus("#token")
	b.do("paste the token", input.InsertText(token))
	mouse{}.press(b, "Log in")
	b.poll(`document.readyState === "complete" && document.querySelector("header.bar") !== null`)
}

// focus gives the focus to the element of a selector. The actions of chromedp name elements by IDs, which are void once
// the page has finished loading or has replaced them.
func (b *browser) focus(selector string) {
	b.t.Helper()
	b.poll(fmt.Sprintf(`document.readyState === "complete" && (e => (e.focus(), e === document.activeElement))(document.querySelector(%q))`, selector))
}

// shows waits until the page contains the text.
func (b *browser) shows(text string) {
	b.t.Helper()
	b.poll(fmt.Sprintf("document.body.innerText.includes(%q)", text))
}

// poll waits until an expression is true.
func (b *browser) poll(expression string) {
	b.t.Helper()
	wait.For(b.t, patience, expression, func() bool {
		var found bool // also if the page is just being replaced, which is an error
		err := chromedp.Run(b.ctx, chromedp.Evaluate(expression, &found))
		return err == nil && found
	})
}

// picture saves a screenshot of the whole page in bin/screenshots.
func (b *browser) picture(name string) {
	b.t.Helper()
	var image []byte
	b.do("take a picture", chromedp.FullScreenshot(&image, 100))
	dir := "../../bin/screenshots"
	must.NoError(b.t, os.MkdirAll(dir, 0o755))
	must.NoError(b.t, os.WriteFile(filepath.Join(dir, name+".png"), image, 0o644))
}

func lastLine(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return lines[len(lines)-1]
}
