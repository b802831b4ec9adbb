package ui

import (
	"net/http"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/client/prepare"
	"waypoint/internal/cron"
)

// zoneCookie has the name of the browser's time zone. The script ui.js sets it before it asks for updates.
const zoneCookie = "waypoint-zone"

// zoneOf returns the time zone of a request's reader, or UTC if that is not known.
func zoneOf(r *http.Request) *time.Location {
	cookie, err := r.Cookie(zoneCookie)
	if err != nil {
		return time.UTC
	}
	zone, err := cron.Zone(cookie.Value)
	if err != nil {
		return time.UTC
	}
	return zone
}

// local returns a time in the reader's zone.
func (v *view) local(at *timestamppb.Timestamp) time.Time { return at.AsTime().In(v.now.Location()) }

// exact returns a time with its date, its seconds and its zone, or "" for nil.
func (v *view) exact(at *timestamppb.Timestamp) string {
	if at == nil {
		return ""
	}
	return v.local(at).Format(prepare.TimeLayout)
}

// minute returns a short form of a recent time.
func (v *view) minute(at *timestamppb.Timestamp) string { return v.local(at).Format("Jan 2, 15:04") }

// inUTC returns a time for a sentence that passes through view.plain.
func inUTC(at *timestamppb.Timestamp) string { return at.AsTime().Format(prepare.TimeLayout) }

// restoreTimeField is the field for the time to which a restore goes back.
func restoreTimeField(v *view) dialogField {
	value := strings.TrimSpace(v.FormValue("at"))
	if at, err := time.Parse(time.RFC3339Nano, value); err == nil { // The browser's picker takes no zone.
		value = at.In(v.now.Location()).Format("2006-01-02T15:04:05.999")
	}
	return dialogField{
		Name: "at", Label: "Time", Value: value, IsTime: true,
		Hint: "It is now " + v.now.Format("15:04 MST") + ". Leave this empty for the newest backup.",
	}
}
