//go:build hosts

package hosts

import (
	"fmt"
	"testing"
)

// sideApp takes the name of an app, and the list of its volumes.
const sideApp = `app %q {
  build {
    use "docker" {}
  }
  deploy {
    use "docker" {
      volumes = [%s]
    }
  }
}
`

// The volume "single" loses its copies, and "index" belongs to an app that also has a plain volume.
func TestASiteCarriesOnWithoutTheVolumesThatStayBehind(t *testing.T) {
	l := Start(t, Ready)
	l.Init()
	notes := deployNotes(l, "notes", "", "")
	writer := awaitVolumes(l, "notes", isWhole).GetWriter()
	text := fmt.Sprintf(notesProject, "notes", "", "")
	upWith := func(more string, flags ...string) {
		upIn(l, "notes", map[string]string{"waypoint.hcl": text + more}, flags...)
	}
	text += fmt.Sprintf(sideApp, "cache", `"single:/data"`)
	upWith(fmt.Sprintf(sideApp, "search", `"index:/data", "unused:/old"`))
	text += fmt.Sprintf(sideApp, "search", `"index:/data", "plain:/scratch"`)
	text += "volume \"single\" { copies = 1 }\nvolume \"plain\" { copies = 1 }\n"
	upWith("")
	l.Waypoint("volume", "list", "-project=notes")

	verify := visitAll(l, notes)
	l.PowerOff(writer)
	t.Log("writes have paused for", awaitWrites(l, notes))
	l.Waypoint("volume", "list", "-project=notes")
	upWith(fmt.Sprintf(sideApp, "wiki", `"pages:/data"`), "-app=wiki")
	verify()
}
