//go:build hosts

package hosts

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/api/copiespb"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// TestTroubleshootingOfCopies causes the symptoms of docs/operations/troubleshooting.md that need volumes with copies,
// and follows the page. Package test/machines follows the other sections.
func TestTroubleshootingOfCopies(t *testing.T) {
	l := Start(t, Ready)
	l.Init()
	// An automatic drain would move the volume before the symptoms appear.
	l.Waypoint("machine", "settings", "-automatic-drains=false")
	deployShopOfThePage(l)
	_ = subtest(l, "service", serviceIsStopped) &&
		subtest(l, "store", storeIsFull) &&
		subtest(l, "takeover", noCopyTakesOver)
}

func deployShopOfThePage(l *Lab) {
	files := filesOf(l, "testdata/notes")
	files["waypoint.hcl"] = strings.ReplaceAll(fmt.Sprintf(notesProject, "shop", "", ""), `"data`, `"uploads`)
	upIn(l, "shop", files)
}

func serviceIsStopped(l *Lab) {
	t, o := l.t, newOutage(l)
	o.write("before-stop")
	o.writer.Run("systemctl stop waypoint-machine")
	o.follow(t, "The outcome of a request is unknown", nil)
	l.Until(2*time.Minute, func() error {
		return l.wantOutput("The machine service does not answer on "+o.writer.Name, "status", "-project=shop")
	})
	o.follow(t, "The machine service is stopped", nil)
	o.write("after-stop")
}

func storeIsFull(l *Lab) {
	t, o := l.t, newOutage(l)
	leaveNoRoom(o.writer, "/var/log/import.log")
	o.follow(t, "Volume storage is full", nil)
	l.Until(recovery, func() error {
		list, err := Output(l.Laptop("waypoint", "machine", "list"))
		if strings.Contains(list, "its volume storage") {
			return fmt.Errorf("the store has not grown:\n%s", list)
		}
		return err
	})
	o.write("after-growth")
}

// noCopyTakesOver lets the writer confirm a write alone, and then cuts its power.
func noCopyTakesOver(l *Lab) {
	t, o := l.t, newOutage(l)
	o.write("copied")
	rounds := "ip saddr " + o.writer.Addr + " tcp dport 9707"
	undos := []func(){drop(o.copies[0], rounds), drop(o.copies[1], rounds)}
	o.write("alone")
	awaitVolumes(l, "shop", func(v *copiespb.Volume) bool { return len(v.GetConfirmers()) == 0 })
	l.PowerOff(o.writer.Name)
	for _, undo := range undos {
		undo()
	}
	o.follow(t, "A volume does not fail over", map[string]func(){"waypoint volume list": func() {
		o.write("after-loss")
		l.PowerOn(o.writer.Name)
	}})
	l.Until(recovery, func() error {
		list, err := o.request("?list")
		if err == nil && (!strings.Contains(list, "copied") || strings.Contains(list, "alone")) {
			err = fmt.Errorf("the site must have what was copied, and nothing of the old writer's own:\n%s", list)
		}
		return err
	})
}

// outage is the cluster of the troubleshooting page, in which the writer of the shop's volume is n2.
type outage struct {
	*Lab
	writer *Machine
	copies []*Machine
	actual *strings.Replacer // from the names on the page to those in the lab
}

func newOutage(l *Lab) *outage {
	v := awaitVolumes(l, "shop", isWhole)
	copies := slices.Sorted(slices.Values(v.GetConfirmers()))
	return &outage{
		Lab:    l,
		writer: l.Machine(v.GetWriter()),
		copies: []*Machine{l.Machine(copies[0]), l.Machine(copies[1])},
		actual: strings.NewReplacer("n1", copies[0], "n2", v.GetWriter(), "n3", copies[1],
			"https://shop.example.com/", urlOf("shop"), "shop.example.com", "shop."+Domain),
	}
}

func (o *outage) request(query string, flags ...string) (string, error) {
	curl := []string{"curl", "-fsS", "--connect-timeout", "5", "--max-time", "40", urlOf("shop") + query}
	return Output(o.Laptop(append(curl, flags...)...))
}

// write waits until the shop has confirmed a note whose name has a prefix.
func (o *outage) write(prefix string) {
	o.t.Helper()
	attempt := 0
	o.Until(recovery, func() error {
		attempt++ // A failed attempt may have taken its name.
		_, err := o.request("", "--data", fmt.Sprint("name=", prefix, attempt))
		return err
	})
}

// follow runs the commands under a heading of the page, and compares what they print. A function in before runs ahead of
// the command that is its key.
func (o *outage) follow(t *testing.T, heading string, before map[string]func()) {
	t.Helper()
	page, err := harness.ReadGuide("operations/troubleshooting.md")
	must.NoError(t, err)
	steps, err := page.Commands()
	must.NoError(t, err)
	for _, step := range steps {
		if step.Heading != heading {
			continue
		}
		if do := before[step.Line]; do != nil {
			delete(before, step.Line)
			do()
		}
		if repeatable.MatchString(step.Line) {
			o.Until(recovery, func() error { return o.typeIn(step) })
		} else {
			must.NoError(t, o.typeIn(step))
		}
	}
	for line := range before {
		t.Errorf("the section %q has no command %q", heading, line)
	}
}

// typeIn runs a command of the page, and returns an error unless it ends as the page shows.
func (o *outage) typeIn(step *harness.Typed) error {
	line := o.actual.Replace(step.Line)
	cmd := o.Laptop("env", "--chdir="+filepath.Join(o.Home(), "shop"), "LINE="+line, "SHELL=/bin/bash",
		"bash", "-c", scriptFor(step))
	if step.Machine != "" {
		cmd = o.Laptop("ssh", "ubuntu@"+o.actual.Replace(step.Machine), line)
	}
	out, err := cmd.CombinedOutput()
	printed := strings.ReplaceAll(string(out), question, question+"y\n")
	o.t.Logf("%s$ %s\n%s", step.Machine, line, printed)
	if err != nil && step.Output != "inactive\n" {
		return fmt.Errorf("%s: %w", line, err)
	}
	return harness.Matches(o.actual.Replace(step.Output), printed)
}
