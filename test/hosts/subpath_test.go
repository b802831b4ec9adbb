//go:build hosts

package hosts

import (
	"testing"
	"time"

	"waypoint/api/copiespb"
	"waypoint/test/harness"
)

func TestANestedBindMovesWithItsVolumeAndFollowsNoLink(t *testing.T) {
	const compose = `services:
  nested:
    image: busybox
    command: httpd -f -p 80 -h /data
    ports: ["80:80"]
    volumes: ["./data:/data", "./data/db:/db"]
`
	l := Start(t, Ready)
	l.Init()
	p := forked{l, "nested"}
	upIn(l, p.name, map[string]string{"compose.yaml": compose, "data/index.html": "page", "data/db/word": "sent"}, "-host=c")
	p.shell("default", "echo written >/db/word; cat db/word", "written")
	for _, machine := range []string{"a", "b"} {
		moveTo(l, p.name, machine)
		l.Until(2*time.Minute, func() error {
			return l.wantOutput("written", "exec", "-project=nested", "-app=nested", "--", "cat", "/db/word")
		})
	}
	l.Machine("a").Run("! grep waypoint-volumes-subpaths /proc/mounts")

	l.Machine("b").Run("mkdir -p /srv/outside")
	p.shell("default", "mv db moved; ln -s /srv/outside db", "")
	awaitVolumes(l, p.name, func(v *copiespb.Volume) bool {
		shown := v.Holder("b").GetHolding().GetSubpaths()
		return len(shown) == 1 && shown[0].GetProblem() != ""
	})
	harness.Prints(t, p.cmd("up", "-force", "-host=c"), 1, "symbolic link")
	p.shell("default", "cat /db/word", "written")
}
