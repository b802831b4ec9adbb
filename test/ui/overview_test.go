package ui

import (
	"testing"

	"github.com/chromedp/chromedp"

	"waypoint/test/must"
)

func TestAMachineShowsWhatWouldHappenWithoutIt(t *testing.T) {
	const (
		card    = `document.querySelector(".machines .card:has(a[href='/p/hello/web'])")`
		stops   = card + `.querySelector(".workloads").innerText.includes("stops")`
		summary = card + `.querySelector("summary")`
	)
	c, err := site.Dial(0)
	must.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	recordSpareMachine(t, c.Conn()) // A cluster on one machine is not checked.
	byHand(t, "/", func(_ *testing.T, b *browser, h hand, name string) {
		b.do("point at nothing", chromedp.MouseEvent("mouseMoved", 0, 0))
		b.poll("!" + stops)
		if name == "mouse" {
			var at [2]float64
			b.do("find the machine", chromedp.Evaluate(
				`(card => (card.scrollIntoView(), ["x", "y"].map(axis => card.getBoundingClientRect()[axis] + 8)))(`+card+`)`, &at))
			b.do("point at it", chromedp.MouseEvent("mouseMoved", at[0], at[1]))
			b.poll(stops)
			return
		}
		var question string
		b.do("read the question", chromedp.Evaluate(summary+".textContent", &question))
		h.press(b, question)
		b.poll(stops)
		inspect(b, "overview-outlook")
	})
}

func TestScriptsShowControlCharacters(t *testing.T) {
	b := open(t)
	b.login(site.Token, "/")
	b.poll(`plain("\x1b[1ma\u202eb\u061c\x07") === "a\\u202eb\\u061c\\x07"`)
}
