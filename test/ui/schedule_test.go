package ui

import (
	"context"
	"testing"

	"github.com/chromedp/chromedp"

	"waypoint/api/apppb"
	"waypoint/test/harness"
	"waypoint/test/must"
)

func TestAScheduleThatFailsNeedsAttention(t *testing.T) {
	c, err := site.Dial(0)
	must.NoError(t, err)
	defer c.Close()
	must.NoError(t, harness.RecordSchedule(t.Context(), c.Conn(), &apppb.Ref{Project: "news", App: "web", Workspace: "default"}))
	t.Cleanup(func() {
		for _, args := range [][]string{{"destroy", "-auto-approve", "-project=news"}, {"project", "destroy", "-auto-approve", "news"}} {
			_, err := site.Run(context.Background(), args...)
			must.NoError(t, err)
		}
	})
	b := open(t)
	b.login(site.Token, "/p/news/web/schedules/report")
	b.shows("No runs yet")
	mouse{}.click(b, `//form[contains(@action, "/run")]//button`)
	b.shows("Missed: no instance of v1 is running")
	inspect(b, "schedule")
	look(b, "app-schedule", "/p/news/web", `document.body.textContent.includes("Run 1 was missed")`)
	b.do("open the apps", chromedp.Navigate(b.base+"/"))
	mouse{}.click(b, warnings+`[contains(@href, "/schedules/report")]`)
	b.shows("Schedule report")
	b.do("open the history", chromedp.Navigate(b.base+"/p/news/web/history"))
	b.shows("Ran report")
}
