package ui

import (
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

func TestSearchTheLogHistory(t *testing.T) {
	b, keys := open(t), keyboard{}
	b.login(site.Token, "/p/hello/web/logs")
	const instances = `new Set(lines.map((line) => line.id)).size`
	b.poll(`lines.length > 0`)
	b.do("count the instances that serve", chromedp.Evaluate(`window.serving = `+instances, nil))
	keys.focus(b, "Live")
	b.do("choose the last hour", chromedp.KeyEvent(kb.ArrowDown))
	b.poll(`location.search === "?since=1h" && !reading && !following && ` + instances + ` > serving`) // those of both versions

	keys.fill(b, "Search the lines", "HELLO FROM")
	b.poll(`location.search.includes("search=HELLO") && !reading && shown.length > 0 && lines[0].text.startsWith("hello from")`)
	inspect(b, "log-history")
	keys.focus(b, "Log")
	b.do("select the first line", chromedp.KeyEvent(kb.Home), chromedp.Evaluate(`window.found = selected, 0`, nil))
	b.do("clear the search", chromedp.Evaluate(`search.focus(), search.select()`, nil), chromedp.KeyEvent(kb.Backspace))
	b.poll(`location.search.includes("at=") && selected !== null && selected !== found && name(selected) === name(found) && lines.some((line) => !line.text.startsWith("hello from"))`)
}
