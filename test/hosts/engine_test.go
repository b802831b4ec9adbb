//go:build hosts

package hosts

import (
	"testing"
	"time"

	"waypoint/test/harness"
	"waypoint/test/must"
)

func TestDockerOutlivesAPowerCutWithANewImageAndVolume(t *testing.T) {
	// syncTime is far less than the half minute after which the kernel writes files by itself.
	const syncTime = 5 * time.Second
	l := Start(t, Ready)
	l.Waypoint("machine", "init", "root@a")
	l.Machine("a").Run(`sync; tar --create --dereference /bin/echo $(ldd /bin/echo | grep -o '/[^ ]*') | docker import - new`)
	must.NoError(t, harness.Pause(t.Context(), syncTime))
	l.Machine("a").Run("docker volume create --opt=type=none --opt=o=bind --opt=device=/etc new")
	l.PowerOff("a")
	l.PowerOn("a")
	wantAll(t, l.Machine("a").Run("docker run --rm new /bin/echo whole"), "whole")
}
