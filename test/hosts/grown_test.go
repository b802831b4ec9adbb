//go:build hosts

package hosts

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestClusterOutlivesAllItsFirstMachines deploys on one machine, and never again.
func TestClusterOutlivesAllItsFirstMachines(t *testing.T) {
	l := Start(t, Ready)
	l.Waypoint("machine", "init", "root@a", "-domain="+Domain)
	l.Deploy()
	deployPage(l, "first")
	deployPage(l, "second")
	signAt(l, "a", "alone")

	l.Waypoint("machine", "add", "root@b", "root@c")
	machines := []string{"a", "b", "c"}
	l.wantWhole(machines...)
	for _, successor := range []string{"d", "e", "f"} {
		l.Add(Ready, successor)
		l.Waypoint("machine", "replace", machines[0], "root@"+successor, approve)
		l.PowerOff(machines[0])
		machines = append(machines[1:], successor)
		l.wantWhole(machines...)
	}
	l.Until(2*time.Minute, func() error { return l.wantOutput(`synchronous replica`, "database", "status", "db") })
	signAt(l, "f", "replaced")

	victim := onlyMachineWith(l, "page", "")
	survivor := machines[(slices.Index(machines, victim)+1)%len(machines)]
	l.PowerOff(victim)
	awaitText(l, survivor, urlOf("page"), "second")
	signAt(l, survivor, "afterwards")
	awaitText(l, survivor, l.URL+"entries", "alone", "replaced", "afterwards")

	t.Log("no machine of today has ever run the first version")
	l.Waypoint("rollback", "-project=page")
	awaitText(l, survivor, urlOf("page"), "first")

	l.PowerOn(victim)
	l.wantWhole(machines...)
}

func TestAppOfRelease03OutlivesItsOnlyServer(t *testing.T) {
	released := Released(t, "0.3")
	l := Start(t, Ready)
	l.Use(released)
	l.Waypoint("machine", "init", "root@a", "-domain="+Domain)
	deployPage(l, "old")
	upgradeFrom(l, "0.3")
	l.Waypoint("machine", "add", "root@b", "root@c")
	l.Until(2*time.Minute, func() error { return l.wantOutput(`(?s)(,manager .*){3}`, "machine", "list") })
	l.Until(2*time.Minute, func() error {
		printed, _ := l.Laptop("waypoint", "machine", "check", "-json").Output() // The findings make it fail.
		text := string(printed)
		isSettled := !strings.Contains(text, "only-image") && !strings.Contains(text, "-quorum")
		if !isSettled || !strings.Contains(text, "fixed-servers") {
			return fmt.Errorf("the check has printed: %s", text)
		}
		return nil
	})
	if machine := onlyMachineWith(l, "page", ""); machine != "a" {
		t.Fatalf("the app has moved to %s", machine)
	}

	l.PowerOff("a")
	cut := time.Now()
	awaitText(l, "b", urlOf("page"), "old")
	t.Logf("the app is back after %s", time.Since(cut))
}

// deployPage deploys an app with one instance, whose image has a page with a text.
func deployPage(l *Lab, text string) {
	upIn(l, "page", map[string]string{
		"Dockerfile": "FROM busybox\nRUN mkdir /www && echo " + text + " >/www/index.html\nCMD exec httpd -f -p $PORT -h /www\n",
		"waypoint.hcl": `project = "page"
			app "page" {
				build {
					use "docker" {}
				}
				deploy {
					use "docker" {}
				}
			}`,
	})
}

// signAt signs the guestbook through the server of a machine.
func signAt(l *Lab, machine, name string) {
	l.t.Helper()
	client := DialFunc(l.Dial).clientOf(Addr(machine))
	l.Until(3*time.Minute, func() error {
		_, err := request(l.t.Context(), client, http.MethodPost, l.URL, "name="+name, http.StatusSeeOther)
		return err
	})
}

// awaitText waits until the server of a machine answers a URL with all of the texts.
func awaitText(l *Lab, machine, url string, texts ...string) {
	l.t.Helper()
	client := DialFunc(l.Dial).clientOf(Addr(machine))
	l.Until(3*time.Minute, func() error {
		page, err := get(l.t.Context(), client, url)
		isMissing := func(text string) bool { return !strings.Contains(page, text) }
		if err == nil && slices.ContainsFunc(texts, isMissing) {
			err = fmt.Errorf("%s has %q, want %q", url, page, texts)
		}
		return err
	})
}
