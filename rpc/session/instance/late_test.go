package instance

import (
	"strings"
	"testing"

	"waypoint/api/deploymentpb"
)

func TestLateInstanceIsToldWhatToWrite(t *testing.T) {
	for _, test := range []struct {
		health          *deploymentpb.HealthCheck
		listening, want string
	}{
		{nil, "", `health { start = "120s" }`},
		{nil, "0.0.0.0:80 [::]:443 [::]:80 nonsense", "listens on port 80 and 443, not on PORT (3000): write url { port = 80 }"},
		{nil, "0.0.0.0:80 10.0.1.2:3000", "listens on 10.0.1.2:3000, which does not include localhost"},
		{&deploymentpb.HealthCheck{Http: "/"}, "[::]:80", "write url { port = 80 }"},
		{&deploymentpb.HealthCheck{Command: []string{"false"}}, "[::]:80", "not healthy within 1m0s: failed; if it needs longer"},
	} {
		got := lateText(&deploymentpb.Service{Health: test.health}, 3000, strings.Fields(test.listening), &NotReadyError{Reason: "failed"})
		if !strings.Contains(got, test.want) {
			t.Errorf("%q is missing in %q", test.want, got)
		}
	}
}
