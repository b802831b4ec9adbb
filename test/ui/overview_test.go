package ui

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/machinepb"
	"waypoint/api/volumepb"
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
	byHand(t, "/cluster", func(_ *testing.T, b *browser, h hand, name string) {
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

// ordinaryCluster has three machines, of which n1 runs a site and writes to three volumes. The arguments are JSON: the
// cluster's problems, the problem of the first volume, and the integrity of its copy on n3.
func ordinaryCluster(problems, volumeProblem, integrity string) map[string]string {
	const web = `{"project": "hello", "app": "web", "workspace": "default"}`
	var volumes, machines, workloads []string
	for _, name := range []string{"uploads", "avatars", "invoices"} {
		volumes = append(volumes, fmt.Sprintf(`{"project": "hello", "volume": {"name": %q, "workspace": "default"}, "problem": %s,
			"copies": {"phase": 4, "writer": "n1", "confirmers": ["n2", "n3"],
				"holders": [{"machine": "n1"}, {"machine": "n2"}, {"machine": "n3", "holding": {"integrity": %s}}]}}`, name, volumeProblem, integrity))
		volumeProblem, integrity = "null", "null"
		workloads = append(workloads, fmt.Sprintf(`{"kind": "volume", "app": {"project": "hello", "app": %q}, "role": "copy", "ifOff": 2}`, name))
	}
	copies := strings.Join(workloads, ",")
	writer := `{"kind": "app", "app": ` + web + `, "instances": 1, "ifOff": 2},` + strings.ReplaceAll(copies, "copy", "writer")
	for i, work := range []string{writer, copies, copies} {
		machines = append(machines, fmt.Sprintf(`{"registered": true, "up": true, "workloads": [%s], "machine": {"name": "n%d", "addr": "192.0.2.%[2]d",
			"facts": {"cpus": 4, "cpuPercent": 23, "memoryBytes": 8589934592, "memoryAvailableBytes": 5e9, "diskBytes": 8e10, "diskFreeBytes": 3e10}}}`, work, i+1))
	}
	return map[string]string{
		databasepb.DatabaseService_ListDatabases_FullMethodName: `{}`,
		volumepb.VolumeService_List_FullMethodName:              `{"volumes": [` + strings.Join(volumes, ",") + `]}`,
		machinepb.MachineService_List_FullMethodName: `{"machines": [` + strings.Join(machines, ",") + `],
			"check": {"survives": true, "summary": "Any one machine can fail safely.", "machines": [{"machine": "n2"}, {"machine": "n3"},
				{"machine": "n1", "findings": [{"effect": 2, "pauseSeconds": 30, "text": "hello/web starts on another machine."}]}]}}`,
		deploymentpb.DeploymentService_Status_FullMethodName: `{"problemsKnown": true, "problems": ` + problems + `, "apps": [{"app": ` + web + `,
			"healthy": true, "summary": "1 of 1 instance ready", "deployment": {"sequence": 12, "createdAt": "@3h"}, "released": {"sequence": 12}, "urls": ["https://hello.example.com"]}]}`,
	}
}

func TestAnOrdinaryClusterHasNoWarningAndItsSitesComeFirst(t *testing.T) {
	const sitesFirst = `document.getElementById("projects").offsetTop < document.getElementById("machines").offsetTop`
	b := openWith(t, ordinaryCluster("[]", "null", "null"))
	b.shows("Everything is all right")
	b.poll(`document.querySelector("main :is(.warning, .failure)") === null`)
	b.poll(`/^n3.*CPU 23%/s.test(document.querySelector(".machine-row #card-n3").innerText)`)
	inspect(b, "overview-ordinary")
	b.do("take a phone", chromedp.EmulateViewport(390, 900))
	b.poll(sitesFirst)
	b.do("take a desktop", chromedp.EmulateViewport(1440, 900))
	b.poll(sitesFirst + ` && document.querySelector(".machine-row").offsetHeight < 60`)

	b.do("open the cluster", chromedp.Navigate(b.base+"/cluster"))
	b.shows("a pause of about 30s")
	b.poll(`/^Copies of 3 volumes\s+up to date$/.test(document.querySelector("#card-n3 .workloads").innerText)`)
}

func TestProblemsShowOnTheCardsAndPagesOfTheirSubjects(t *testing.T) {
	b := openWith(t, ordinaryCluster(`[
		{"key": "1", "severity": 3, "subject": {"kind": "app", "app": {"project": "hello", "app": "web", "workspace": "default"}},
			"title": "hello/web fails its visitors", "detail": "212 of the last 230 requests got a server error", "remedy": "waypoint logs -project=hello -app=web"},
		{"key": "2", "severity": 1, "subject": {"kind": "volume", "app": {"project": "hello", "app": "uploads", "workspace": "default"}},
			"title": "Volume uploads of hello has damaged files", "detail": "the copy on n3 has 2 damaged files",
			"remedy": "check the disk of n3; \"waypoint volume list -project=hello\" shows the copies"},
		{"key": "3", "severity": 1, "subject": {"kind": "machine", "name": "n2"}, "title": "The disk of n2 is <b>98%</b> full"},
		{"key": "4", "severity": 1, "cause": "3", "title": "A symptom"}]`, `"damaged"`, `{"damage": {}}`))
	for selector, text := range map[string]string{
		"h1": "3 things need attention", ".notices": "<b>98%</b>", "#card-n2 .warning": "Needs attention",
		"#card-n3 .warning": "1 damaged", "#project-hello .failure": "212 of the last 230",
	} {
		b.poll(fmt.Sprintf("document.querySelector(%q).innerText.includes(%q)", selector, text))
	}
	inspect(b, "overview-problems")
	look(b, "app-problems", "/p/hello/web", `(text => text.includes("fails its visitors") && !text.includes("disk of n2"))(document.body.innerText)`)
	b.do("open the volume", chromedp.Navigate(b.base+"/data/hello/volume/uploads"))
	b.poll(`[...document.querySelectorAll(".state.warning")].some(e => e.innerText.includes("Damaged"))`)
}

func TestServersThatWereSetUpByHandHaveCards(t *testing.T) {
	b := open(t)
	b.login(site.Token, "/cluster")
	b.poll(fmt.Sprintf(`document.body.innerText.match(/A server that was set up by hand/g).length === %d`, len(site.Nodes)))
	inspect(b, "overview-by-hand")
}

func TestScriptsShowControlCharacters(t *testing.T) {
	b := open(t)
	b.login(site.Token, "/")
	b.poll(`plain("\x1b[1ma\u202eb\u061c\x07") === "a\\u202eb\\u061c\\x07"`)
}
