//go:build hosts

package hosts

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"waypoint/api/copiespb"
	"waypoint/test/must"
)

// placedProject takes the name of the project and its app, and the lines of the platform's block.
const placedProject = `project = %[1]q
app %[1]q {
  build {
    use "docker" {}
  }
  deploy {
    use "docker" {
      volumes = ["data:/data"]
      %[2]s
    }
  }
}
`

func TestPlacementAndStandaloneApps(t *testing.T) {
	l := Start(t, Ready)
	l.Init()
	subtest(l, "a standalone app keeps its machine", standaloneAppKeepsItsMachine)
	subtest(l, "an isolated app fails over within its placement", isolatedAppFailsOverWithinItsPlacement)
}

// deployPlaced deploys the app on SQLite with settings of the platform, and waits until it answers.
func deployPlaced(l *Lab, project, settings string, flags ...string) {
	l.t.Helper()
	files := filesOf(l, "testdata/notes")
	files["waypoint.hcl"] = fmt.Sprintf(placedProject, project, settings)
	upIn(l, project, files, flags...)
	awaitAnswer(l, project)
}

func awaitAnswer(l *Lab, project string) {
	l.t.Helper()
	l.Until(recovery, func() error {
		_, err := l.Get(urlOf(project) + "?check")
		return err
	})
}

func standaloneAppKeepsItsMachine(l *Lab) {
	const settings = "machine {\n devices = [\"/dev/null:/dev/gadget\"]\n}"
	l.Waypoint("project", "apply", "gadget")
	l.Waypoint("project", "allow", "-project=gadget", "devices")
	deployPlaced(l, "gadget", settings, "-remote", "-host=c")
	deployPlaced(l, "gadget", settings, "-force")
	if machine := onlyMachineWith(l, "gadget", ""); machine != "c" {
		l.t.Errorf("the app is on %s", machine)
	}
	l.Waypoint("exec", "-project=gadget", "-app=gadget", "--", "ls", "/dev/gadget")
	l.Waypoint("destroy", "-project=gadget", approve)
}

func isolatedAppFailsOverWithinItsPlacement(l *Lab) {
	const settings = "placement = [\"disk == ssd\"]\ncontainer {\n internal_segments = [\"back\"]\n}"
	l.Waypoint("machine", "label", "b", "disk=ssd")
	deployPlaced(l, "placed", settings)
	if writer := awaitVolumes(l, "placed", isWhole).GetWriter(); writer != "b" {
		l.t.Fatalf("the writer is %s", writer)
	}
	l.Until(time.Minute, func() error { return checkFinds(l, "ssd") })
	printed := refused(l.t, l, "volume", "move", "-project=placed", "-to=a", approve, "data")
	if !strings.Contains(printed, "does not match the placement") {
		l.t.Error("the refusal does not name the placement")
	}

	l.Waypoint("machine", "label", "c", "disk=ssd")
	l.PowerOff("b")
	awaitVolumes(l, "placed", func(v *copiespb.Volume) bool { return v.GetWriter() == "c" })
	awaitAnswer(l, "placed")
	_, err := Output(l.Laptop("waypoint", "exec", "-project=placed", "-app=placed", "--", "ls", "/.waypoint-relay"))
	must.NoError(l.t, err)
}
