//go:build hosts

package hosts

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"

	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
)

func TestASleepingAppFollowsItsVolume(t *testing.T) {
	l := Start(t, Ready)
	l.Init()
	app := deployNotes(l, "napping", "", `idle = "5s"`)
	// awaitAsleep waits until the app has a sleeping instance on the writer of its volume.
	awaitAsleep := func(writer string) {
		t.Helper()
		l.Until(recovery, func() error {
			printed, err := Output(l.Laptop("waypoint", "instance", "list", "-json", "-project="+app.project))
			var list deploymentpb.ListInstancesResponse
			if err == nil {
				err = protojson.Unmarshal([]byte(printed), &list)
			}
			for _, i := range list.GetInstances() {
				attached := i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED
				if attached && i.GetPhase() == deploymentpb.Phase_PHASE_ASLEEP && i.GetMachine() == writer {
					return nil
				}
			}
			return fmt.Errorf("no instance is asleep on %s: %v\n%s", writer, err, printed)
		})
	}
	visitAll(l, app)()

	first := awaitVolumes(l, app.project, isWhole).GetWriter()
	awaitAsleep(first)
	l.Waypoint("machine", "reboot", first)
	second := awaitVolumes(l, app.project, isWhole).GetWriter()
	awaitAsleep(second)
	visitAll(l, app)()

	awaitAsleep(second)
	l.PowerOff(second)
	hasMoved := func(v *copiespb.Volume) bool { return v.GetWriter() != second }
	awaitAsleep(awaitVolumes(l, app.project, hasMoved).GetWriter())
	app.wantAll(l)
}
