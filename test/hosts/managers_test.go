//go:build hosts

package hosts

import (
	"fmt"
	"testing"
	"time"
)

func TestAWorkerBecomesAManagerWithoutTheMachineThatItHasJoined(t *testing.T) {
	l := Start(t, Ready)
	l.Init()
	l.Add(Ready, "d")
	wantAll(t, l.Waypoint("machine", "add", "root@d"), "d: restarted Docker")

	// An engine joins through the manager with the lowest address.
	l.Waypoint("machine", "remove", "a", approve)
	l.Machine("b").Run("docker node promote d")
	l.Until(time.Minute, func() error {
		status, err := l.Machine("b").Try(`docker node ls --filter name=d --format '{{.ManagerStatus}}'`)
		if err == nil && status != "Reachable" {
			err = fmt.Errorf("as a manager, d is %q", status)
		}
		return err
	})
}
