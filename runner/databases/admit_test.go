package databases

import (
	"strings"
	"testing"

	"waypoint/api/databasepb"
	"waypoint/internal/allowance"
	"waypoint/test/must"
)

func TestARecordGivesAConfinedJobNoVolumeOrNetwork(t *testing.T) {
	inHostNetwork := &databasepb.Spec{Placement: &databasepb.Placement{HostPort: 10000}}
	for needs, recorded := range map[string]*target{
		allowance.OtherVolumes:     {earlierOrigin: "orders", db: &databasepb.Database{State: databasepb.State_STATE_CREATING}},
		allowance.MachineAddresses: {db: &databasepb.Database{Spec: inHostNetwork}},
	} {
		recorded.Job = &Job{Project: "shop", Servers: []string{"192.0.2.1:9701"}, Forbidden: allowance.OfConfined()}
		if err := recorded.admit(); err == nil || !strings.Contains(err.Error(), "-project=shop "+needs) {
			t.Errorf("it does not need %s: %v", needs, err)
		}
		recorded.Forbidden = allowance.Missing(recorded.Forbidden, []string{needs})
		must.NoError(t, recorded.admit())
	}
}
