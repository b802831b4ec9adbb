//go:build linux && faults

package restore

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"waypoint/internal/wait"
	"waypoint/test/must"
)

// browser is a user's Chromium at the web UI. Package test/ui checks the pages themselves.
type browser struct {
	t    *testing.T
	ctx  context.Context
	base string
}

// openBrowser starts Chromium, and logs in.
func (s shop) openBrowser() *browser {
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath("chromium-headless-shell"), chromedp.DisableGPU,
		chromedp.NoSandbox, chromedp.IgnoreCertErrors, chromedp.WindowSize(1440, 900), chromedp.WSURLReadTimeout(patience))
	allocator, end := chromedp.NewExecAllocator(context.Background(), options...)
	s.Cleanup(end)
	ctx, end := chromedp.NewContext(allocator)
	s.Cleanup(end)
	must.NoError(s, chromedp.Run(ctx))
	s.Cleanup(func() { _ = chromedp.Cancel(ctx) }) // The function end kills only the script that has started Chromium.
	b := &browser{s.T, ctx, "https://" + s.cluster.Nodes[0].HTTP}
	s.Cleanup(func() {
		if s.Failed() {
			s.Logf("the browser shows:\n%s", b.text("document.body.innerText"))
		}
	})
	b.open("/")
	b.fill("token", s.cluster.Token)
	b.press("Log in")
	return b
}

func (b *browser) do(actions ...chromedp.Action) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	must.NoError(b.t, chromedp.Run(ctx, actions...))
}

func (b *browser) open(path string) {
	b.t.Helper()
	b.do(chromedp.Navigate(b.base + path))
}

// poll waits until an expression is true on a page that has loaded.
func (b *browser) poll(expression string) {
	b.t.Helper()
	wait.For(b.t, patience, expression, func() bool {
		var found bool
		err := chromedp.Run(b.ctx, chromedp.Evaluate(`document.readyState === "complete" && `+expression, &found))
		return err == nil && found // It is an error if the page is just being replaced.
	})
}

// text returns the value of an expression, which may be a promise.
func (b *browser) text(expression string) (value string) {
	b.t.Helper()
	b.do(chromedp.Evaluate(expression, &value, func(p *runtime.EvaluateParams) *runtime.EvaluateParams { return p.WithAwaitPromise(true) }))
	return value
}

// shows ends the test unless the page has all texts.
func (b *browser) shows(texts ...string) {
	b.t.Helper()
	page := b.text("document.body.innerText")
	for _, text := range texts {
		if !strings.Contains(page, text) {
			b.t.Fatalf("the page lacks %q", text)
		}
	}
}

// press clicks the first link or button whose name begins with a text, and waits for the next page.
func (b *browser) press(name string) {
	b.t.Helper()
	b.poll(fmt.Sprintf(`(() => {
		const element = [...document.querySelectorAll("main a, main button")].find(e => (e.ariaLabel || e.innerText).startsWith(%q));
		element.scrollIntoView({ block: "center", behavior: "instant" });
		const box = element.getClientRects()[0];
		window.clickAt = [box.x + box.width / 2, box.y + box.height / 2];
		return element.contains(document.elementFromPoint(...clickAt));
	})()`, name))
	var at [2]float64
	b.do(chromedp.Evaluate("clickAt", &at))
	b.do(chromedp.MouseClickXY(at[0], at[1]))
	b.poll(`(window.clickAt === undefined || document.querySelector("[role=alert]") !== null)`)
	if refusal := b.text(`document.querySelector("[role=alert]")?.innerText ?? ""`); refusal != "" {
		b.t.Fatalf("%q has led to: %s", name, refusal)
	}
}

// fill types a text into the empty field with an ID.
func (b *browser) fill(id, text string) {
	b.t.Helper()
	b.poll(fmt.Sprintf(`(e => (e.focus(), e === document.activeElement))(document.getElementById(%q))`, id))
	b.do(input.InsertText(text))
}

// awaitJob waits on the page of a job until that has ended, and ends the test unless it has succeeded.
func (b *browser) awaitJob() {
	b.t.Helper()
	const state = `document.querySelector(".facts .state").innerText`
	b.poll(`/Succeeded|Failed|Canceled/.test(` + state + `)`)
	if got := b.text(state); !strings.Contains(got, "Succeeded") {
		b.t.Fatalf("the job has ended as %q", got)
	}
}

// picture saves the page in bin/screenshots, on a phone and on a desk, if WAYPOINT_TEST_PICTURES is set.
func (b *browser) picture(name string) {
	b.t.Helper()
	if os.Getenv("WAYPOINT_TEST_PICTURES") == "" {
		return
	}
	const dir = "../../bin/screenshots"
	must.NoError(b.t, os.MkdirAll(dir, 0o755))
	for _, width := range []int64{390, 1440} {
		var image []byte
		b.do(chromedp.EmulateViewport(width, 900), chromedp.FullScreenshot(&image, 100))
		must.NoError(b.t, os.WriteFile(filepath.Join(dir, fmt.Sprintf("restore-%s-%d.png", name, width)), image, 0o644))
	}
}
