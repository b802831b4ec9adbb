package bucket

import (
	"testing"

	"waypoint/api/backuppb"
)

func TestARefusalOfTheGatewayLeavesThePlaceToItsCaller(t *testing.T) {
	refused := &refusal{Code: "SlowDown", store: &backuppb.Store{Gateway: true}}
	if got := refused.Error(); got != "the store does not work (SlowDown)" {
		t.Errorf("the error is %q", got)
	}
}
