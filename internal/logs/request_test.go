package logs

import (
	"testing"

	"waypoint/api/logspb"
)

func TestARequestSaysHowLongItHasWaitedForCopies(t *testing.T) {
	request := &logspb.Request{Method: "POST", Path: "/pay", Status: 200, DurationNs: 45e6, CopyWaitNs: 31_400_000, Client: "192.0.2.7"}
	if got := string(AppendRequest(nil, request)); got != "POST /pay 200 45ms 0 B 192.0.2.7 (31ms for copies)" {
		t.Errorf("the line is %q", got)
	}
}
