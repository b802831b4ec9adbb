package send

import (
	"strings"
	"testing"

	"waypoint/api/notifypb"
)

func TestOneLateSymptomOfACauseHasDetails(t *testing.T) {
	m := &notifypb.Message{}
	for _, name := range []string{"photos", "scans", "songs"} {
		m.Events = append(m.Events, &notifypb.Event{Key: name, Title: name + " lags", Detail: "no room", Cause: "disk/store/a/"})
	}
	if _, body := (Sender{}).text(m, 4000); strings.Count(body, "no room") != 1 || strings.Count(body, "lags") != 3 {
		t.Errorf("the body is:\n%s", body)
	}
}
