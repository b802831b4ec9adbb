package send

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/notifypb"
)

func TestTheTextNamesACauseInPlaceOfItsSymptoms(t *testing.T) {
	cause := &notifypb.Event{Key: "machine/a/", Type: "machine", Title: "a is off", Detail: "db", Impact: "web", Next: "Wait."}
	symptom := &notifypb.Event{Key: "server/a/", Cause: "machine/a/", Title: "Server a is lost"}
	later := &notifypb.Event{Key: "app/x/", Cause: "machine/a/", Title: "x is down", At: timestamppb.Now()}
	for want, events := range map[string][]*notifypb.Event{
		"a is off|Moved: web\nWaiting: db\nDo: Wait.\n\nSent": {cause, symptom},
		"Server a is lost|":      {symptom},
		"a is off (and 1 more)|": {cause, symptom, later},
	} {
		message := &notifypb.Message{Events: events}
		title, body := Sender{}.text(message, chatText)
		if got := title + "|" + body; !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		if got := (Sender{}).webhookMessage(message)["events"].([]object); len(got) != len(events) {
			t.Errorf("a webhook gets only %v", got)
		}
	}
}
