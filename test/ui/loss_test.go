package ui

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"waypoint/internal/wait"
	"waypoint/test/must"
)

// missing lists where the numbers of an instance's lines do not rise by one. Of instances that have
// ended, only the lost server had the lines.
const missing = `(() => {
	const last = {}, live = new Set(lines.slice(-20).filter(({ source }) => source !== "gap").map(({ id }) => id));
	return lines.filter(({ id, seq, source }) => {
		if (!live.has(id)) return false;
		const follows = source !== "gap" && (!last[id] || seq === last[id] + 1);
		last[id] = seq;
		return !follows;
	}).map((line) => JSON.stringify(line)).join("\n");
})()`

// TestPagesOutliveServers keeps a log, a shell and a form open while the server that they came from is
// killed, and the next one is cut off without a word.
func TestPagesOutliveServers(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), wait.Scaled(4*time.Minute))
	defer cancel()
	log, shell, form, cluster := open(t), open(t), open(t), open(t)
	for _, b := range []*browser{log, shell, form, cluster} {
		b.expect("WebSocket connection")
	}
	cluster.login(site.Token, "/cluster")
	cluster.shows("All 3 servers respond")
	log.login(site.Token, "/p/hello/web/logs")
	log.shows("number")
	shell.login(site.Token, "/p/hello/web/exec")
	mouse{}.press(shell, "Start")
	shell.shows("Runs in")
	form.login(site.Token, "/p/hello/web/config/variable")
	mouse{}.fill(form, "Name", "COLOR")

	round := func(name string) {
		t.Helper()
		var before int
		log.do("count the lines", chromedp.Evaluate("lines.length", &before))
		log.poll(fmt.Sprintf("lines.length > %d", before+10))
		shell.do("type", chromedp.KeyEvent("echo $((6*7))-"+name+"\r"))
		shell.poll(fmt.Sprintf("screenText().includes('42-%s')", name))
	}
	shell.do("define a helper", chromedp.Evaluate(`var screenText = () => Array.from({ length: terminal.buffer.normal.length },
		(_, i) => terminal.buffer.normal.getLine(i).translateToString()).join("\n"); 0`, nil))
	round("before")
	killed, silent := site.Nodes[0], site.Nodes[1]
	killed.Kill()
	round("killed")
	cluster.shows("2 of 3 servers respond")
	silence(t, silent)
	round("silent")

	var lost string
	log.do("look for missing lines", chromedp.Evaluate(missing, &lost))
	if lost != "" {
		t.Errorf("these lines do not follow the one before:\n%s", lost)
	}
	mouse{}.fill(form, "Value", "green")
	mouse{}.press(form, "Save")
	form.poll(`document.getElementById("variables") !== null`)
	form.shows("COLOR")
	shell.do("end the shell", chromedp.KeyEvent("exit 3\r"))
	shell.shows("exited with code 3")
	must.NoError(t, killed.Restart(ctx))
}
