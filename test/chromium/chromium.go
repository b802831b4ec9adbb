// Package chromium uses the web UI in a real browser, for tests of what lies behind the pages. It must not know how a
// cluster is started.
package chromium

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/cdproto/webauthn"
	"github.com/chromedp/chromedp"

	"waypoint/internal/wait"
	"waypoint/test/must"
)

// patience bounds each wait, including that for a job.
const patience = 5 * time.Minute

// Browser is a user's Chromium. Package test/ui checks the pages themselves.
type Browser struct {
	t    *testing.T
	ctx  context.Context
	base string
}

// Start starts a Chromium that accepts any certificate, and ends with the test. Open puts base before its argument.
func Start(t *testing.T, base string, more ...chromedp.ExecAllocatorOption) *Browser {
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath("chromium-headless-shell"), chromedp.DisableGPU,
		chromedp.NoSandbox, chromedp.IgnoreCertErrors, chromedp.WindowSize(1440, 900), chromedp.WSURLReadTimeout(patience))
	allocator, end := chromedp.NewExecAllocator(context.WithoutCancel(t.Context()), append(options, more...)...)
	t.Cleanup(end)
	ctx, end := chromedp.NewContext(allocator)
	t.Cleanup(end)
	must.NoError(t, chromedp.Run(ctx))
	t.Cleanup(func() { _ = chromedp.Cancel(ctx) }) // The function end kills only the script that has started Chromium.
	b := &Browser{t, ctx, base}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the browser shows:\n%s", b.Text("document.body.innerText"))
		}
	})
	return b
}

// AddAuthenticator gives a tab a device that keeps passkeys, and whose user always agrees.
func AddAuthenticator() chromedp.Action {
	return chromedp.ActionFunc(func(ctx context.Context) error {
		if err := webauthn.Enable().Do(ctx); err != nil {
			return err
		}
		_, err := webauthn.AddVirtualAuthenticator(&webauthn.VirtualAuthenticatorOptions{
			Protocol:                    webauthn.AuthenticatorProtocolCtap2,
			Transport:                   webauthn.AuthenticatorTransportInternal,
			HasResidentKey:              true,
			HasUserVerification:         true,
			IsUserVerified:              true,
			AutomaticPresenceSimulation: true,
		}).Do(ctx)
		return err
	})
}

// Do carries out actions.
func (b *Browser) Do(actions ...chromedp.Action) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, wait.Scaled(patience))
	defer cancel()
	must.NoError(b.t, chromedp.Run(ctx, actions...))
}

// Open loads a page.
func (b *Browser) Open(path string) {
	b.t.Helper()
	b.Do(chromedp.Navigate(b.base + path))
}

// Poll waits until an expression is true on a page that has loaded.
func (b *Browser) Poll(expression string) {
	b.t.Helper()
	wait.For(b.t, patience, expression, func() bool {
		var found bool
		err := chromedp.Run(b.ctx, chromedp.Evaluate(`document.readyState === "complete" && `+expression, &found))
		return err == nil && found // It is an error if the page is just being replaced.
	})
}

// Text returns the value of an expression, which may be a promise.
func (b *Browser) Text(expression string) (value string) {
	b.t.Helper()
	b.Do(chromedp.Evaluate(expression, &value, func(p *runtime.EvaluateParams) *runtime.EvaluateParams { return p.WithAwaitPromise(true) }))
	return value
}

// Shows ends the test unless the page has all texts.
func (b *Browser) Shows(texts ...string) {
	b.t.Helper()
	page := b.Text("document.body.innerText")
	for _, text := range texts {
		if !strings.Contains(page, text) {
			b.t.Fatalf("the page lacks %q", text)
		}
	}
}

// Click clicks the first link or button whose name begins with a text.
func (b *Browser) Click(name string) {
	b.t.Helper()
	b.Poll(fmt.Sprintf(`(() => {
		const element = [...document.querySelectorAll("main a, main button")].find(e => (e.ariaLabel || e.innerText).startsWith(%q));
		element.scrollIntoView({ block: "center", behavior: "instant" });
		const box = element.getClientRects()[0];
		window.clickAt = [box.x + box.width / 2, box.y + box.height / 2];
		return element.contains(document.elementFromPoint(...clickAt));
	})()`, name))
	var at [2]float64
	b.Do(chromedp.Evaluate("clickAt", &at))
	b.Do(chromedp.MouseClickXY(at[0], at[1]))
}

// Press is like Click, and waits for the next page.
func (b *Browser) Press(name string) {
	b.t.Helper()
	b.Click(name)
	b.Poll(`(window.clickAt === undefined || document.querySelector("[role=alert]") !== null)`)
	if refusal := b.Text(`document.querySelector("[role=alert]")?.innerText ?? ""`); refusal != "" {
		b.t.Fatalf("%q has led to: %s", name, refusal)
	}
}

// Fill replaces the text of the field with an ID.
func (b *Browser) Fill(id, text string) {
	b.t.Helper()
	b.Poll(fmt.Sprintf(`(e => (e.focus(), e.select(), e === document.activeElement))(document.getElementById(%q))`, id))
	b.Do(input.InsertText(text))
}

// AwaitJob waits on the page of a job until that has ended, and ends the test unless it has succeeded.
func (b *Browser) AwaitJob() {
	b.t.Helper()
	const state = `document.querySelector("#result .state").innerText`
	b.Poll(`/Succeeded|Failed|Canceled/.test(` + state + `)`)
	if got := b.Text(state); !strings.Contains(got, "Succeeded") {
		b.t.Fatalf("the job has ended as %q", got)
	}
}

// Picture saves the page in bin/screenshots, on a phone and on a desk, if WAYPOINT_TEST_PICTURES is set.
func (b *Browser) Picture(name string) {
	b.t.Helper()
	if os.Getenv("WAYPOINT_TEST_PICTURES") == "" {
		return
	}
	const dir = "../../bin/screenshots"
	must.NoError(b.t, os.MkdirAll(dir, 0o755))
	for _, width := range []int64{390, 1440} {
		var image []byte
		b.Do(chromedp.EmulateViewport(width, 900), chromedp.FullScreenshot(&image, 100))
		must.NoError(b.t, os.WriteFile(filepath.Join(dir, fmt.Sprintf("%s-%d.png", name, width)), image, 0o644))
	}
}
