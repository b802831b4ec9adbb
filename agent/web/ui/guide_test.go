package ui

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/backuppb"
	"waypoint/api/checkpointpb"
	"waypoint/test/must"
)

func TestTheFirstBackupIsDoneOnlyIfItRestoresAll(t *testing.T) {
	now := timestamppb.Now()
	for name, site := range map[string]*checkpointpb.WorkspaceStatus{
		"whole":          {RestorableTo: now},
		"in no manifest": {Status: &backuppb.Status{BackedUpAt: now}},
		"partial":        {RestorableTo: now, LeftOut: []string{"volume db"}},
		"damaged":        {RestorableTo: now, Problem: "objects are gone"},
	} {
		site.Covered = true
		step := backupStep(&checkpointpb.StatusResponse{Location: "s3://acme", Workspaces: []*checkpointpb.WorkspaceStatus{site}})
		if step.Done != (name == "whole") {
			t.Errorf("%s: %+v", name, step)
		}
	}
}

func TestAppsInTheDomainCanOnlyLinkToTheUI(t *testing.T) {
	s, err := New(Config{Now: time.Now, Logger: hclog.NewNullLogger()})
	must.NoError(t, err)
	defer s.Close()
	fromApp := func(dest string) http.Header {
		return http.Header{"Sec-Fetch-Site": {"same-site"}, "Sec-Fetch-Dest": {dest}}
	}
	socket := func(origin string) http.Header { return http.Header{"Upgrade": {"websocket"}, "Origin": {origin}} }
	for _, c := range []struct {
		method string
		header http.Header
		want   int
	}{
		{http.MethodGet, fromApp("document"), http.StatusSeeOther},
		{http.MethodGet, fromApp("iframe"), http.StatusForbidden},
		{http.MethodGet, fromApp("script"), http.StatusForbidden},
		{http.MethodPost, fromApp("document"), http.StatusForbidden},
		{http.MethodGet, socket("https://web.apps.test"), http.StatusForbidden},
		{http.MethodGet, socket("http://waypoint.apps.test"), http.StatusForbidden},
	} {
		r := httptest.NewRequest(c.method, "https://waypoint.apps.test/start/recovery", nil)
		r.Header = c.header
		answer := httptest.NewRecorder()
		s.ServeHTTP(answer, r)
		if answer.Code != c.want {
			t.Errorf("%s with %v: status %d, want %d", c.method, c.header, answer.Code, c.want)
		}
	}
}
