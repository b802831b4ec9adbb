package ui

import (
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"waypoint/api/clusterpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/test/must"
)

func TestAButtonEndsTheMaintenance(t *testing.T) {
	byHand(t, "/", func(t *testing.T, b *browser, h hand, _ string) {
		_, err := site.Run(t.Context(), "maintenance", "on")
		must.NoError(t, err)
		b.shows("hello/web is in maintenance")
		h.press(b, "End the maintenance")
		b.shows("Visitors reach the app again")
		h.press(b, "End the maintenance")
		b.poll(`location.pathname === "/p/hello/web" && document.querySelector("h1") !== null &&
			!document.body.innerText.includes("is in maintenance")`)
	})
}

func TestAdviceIsAccessibleAndItsCommandsCanBeCopied(t *testing.T) {
	answers := ordinaryCluster(`[
		{"key": "1", "severity": 3, "subject": {"kind": "app", "app": {"project": "hello", "app": "web", "workspace": "default"}},
			"title": "hello/web is down", "detail": "an instance on n1 exited with code 3",
			"advice": {"actions": ["ACTION_SHOW_LOGS", "ACTION_INSPECT"]}},
		{"key": "2", "severity": 2, "subject": {"kind": "machine", "name": "n2"}, "title": "Patching has stopped at machine n2",
			"advice": {"actions": ["ACTION_INSPECT", "ACTION_PATCH", "ACTION_CANCEL_PATCH"], "note": "Repair the machine, and then patch again."}},
		{"key": "3", "severity": 1, "subject": {"kind": "cluster"}, "title": "The servers have different settings for the DNS provider",
			"advice": {"note": "Give both servers the same settings.", "machine": "n3",
				"command": "sudoedit /etc/waypoint/server.hcl && sudo systemctl restart waypoint-server"}}]`, "null", "null")
	machines := strings.ReplaceAll(answers[machinepb.MachineService_List_FullMethodName], `"cpus": 4`, `"cpus": 4, "packages": {}`)
	answers[machinepb.MachineService_List_FullMethodName] = strings.Replace(machines, "{", `{"causes": [{"machine": "n3", "planned": true,
		"title": "Machine n3 has been drained for 2 hours.", "advice": {"actions": ["ACTION_RESUME_MACHINE"]}}],`, 1)
	answers[clusterpb.Cluster_AcceptClock_FullMethodName] = `{"held": true, "clusterTime": "@900h", "clocks": "@1s"}`
	answers[jobpb.JobService_Get_FullMethodName] = `{"job": {"id": "7", "spec": {"project": "hello", "operation": "OPERATION_REVERT"}}}`
	b := openWith(t, answers)
	b.shows("Resume the machine")
	inspect(b, "advice")
	b.do("watch the clipboard", chromedp.Evaluate(`navigator.clipboard.writeText = async text => { window.copied = text; }; 0`, nil))
	keyboard{}.press(b, "Copy")
	b.poll(`window.copied === "sudoedit /etc/waypoint/server.hcl && sudo systemctl restart waypoint-server"`)

	for name, page := range map[string][2]string{
		"cluster":     {"/cluster", "Set the patch window"},
		"patch":       {"/cluster/patch", "n1, n2, n3"},
		"certificate": {"/cluster/certificate", "Private key"},
		"clock":       {"/cluster/clock", "Are the clocks right?"},
		"authority":   {"/cluster/authority", "Replace the certificate authority?"},
		"confine":     {"/projects/hello/confine", "become root"},
		"abandon":     {"/jobs/7/abandon", "last resort"},
	} {
		b.do("open "+name, chromedp.Navigate(b.base+page[0]))
		b.shows(page[1])
		if name == "cluster" || name == "certificate" { // The other dialogs have only parts that other tests inspect.
			inspect(b, "advice-"+name)
		}
	}
}

func TestAProbationIsShownAndCanBeEnded(t *testing.T) {
	answers := ordinaryCluster("[]", "null", "null")
	answers[clusterpb.Cluster_Members_FullMethodName] = `{"activeNodeVersion": 9, "members": [{"leader": true, "suffrage": "voter",
		"gossip": "alive", "node": {"name": "n1", "bootedAt": "@2h",
			"build": {"release": "0.8.0", "previous": "0.7", "ranges": {"node": {"min": 9, "current": 10}}}}}]}`
	answers[clusterpb.Cluster_HoldUpgrade_FullMethodName] = `{}`
	answers[clusterpb.Cluster_FinalizeUpgrade_FullMethodName] = `{}`
	b := openWith(t, answers)

	b.do("open the cluster", chromedp.Navigate(b.base+"/cluster"))
	b.shows("Release 0.8.0 is on probation: it ends at")
	inspect(b, "probation")
	for _, step := range [][3]string{
		{"Hold it", "until an admin finalizes the upgrade", "Hold"},
		{"Finalize now", "cannot go back to 0.7", "Finalize"},
	} {
		mouse{}.press(b, step[0])
		b.shows(step[1])
		mouse{}.press(b, step[2])
		b.shows("Going back needs SSH")
	}
}

func TestARefusedCertificateDoesNotComeBackWithItsKey(t *testing.T) {
	b := open(t)
	b.login(site.Token, "/cluster/certificate")
	b.expect("status of 400")
	mouse{}.fill(b, "Certificates", "no certificate")
	mouse{}.fill(b, "Private key", "my secret")
	mouse{}.press(b, "Add")
	b.poll(`document.querySelector("form [role=alert]") !== null && !document.body.innerHTML.includes("my secret") &&
		document.getElementById("chain").value === "no certificate"`)
}
