package databases

import (
	"fmt"

	"waypoint/api/databasepb"
	"waypoint/internal/allowance"
	"waypoint/runner/plugin"
)

// admit refuses a record that would give the containers of a confined job another volume, or the machine's network.
// The holder of a limited token can record any spec from a runner of their own.
func (t *target) admit() error {
	app := plugin.App{Project: t.Project, Forbidden: t.Forbidden}
	mountsOrigin := t.earlierOrigin != "" && t.db.GetState() == databasepb.State_STATE_CREATING
	if mountsOrigin && app.Forbids(allowance.OtherVolumes) {
		return fmt.Errorf(`an earlier job has not completed it: remove it with "waypoint database destroy %s", because %w`,
			t.db.Name(), app.Refuse(allowance.OtherVolumes, "the volume "+t.earlierOrigin))
	}
	servers := &plugin.Entrypoint{ServerAddrs: t.Servers}
	if t.db.GetSpec().GetPlacement().GetHostPort() != 0 && !servers.Loopback() {
		return app.Require(allowance.MachineAddresses, "the machine's network for a database")
	}
	return nil
}
