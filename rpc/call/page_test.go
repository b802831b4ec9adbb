package call_test

import (
	"fmt"
	"slices"
	"testing"

	"waypoint/api/projectpb"
	"waypoint/rpc/call"
)

func projects(names ...string) []*projectpb.Project {
	var list []*projectpb.Project
	for _, name := range names {
		list = append(list, &projectpb.Project{Name: name})
	}
	return list
}

func TestPagesContinueAfterTheLastRow(t *testing.T) {
	req := &projectpb.ListProjectsRequest{PageSize: 2}
	for _, step := range []struct {
		rows []*projectpb.Project
		want string
		more bool
	}{
		{projects("b", "c", "d", "e", "f"), "[b c]", true},
		{projects("a", "b", "d", "e", "f"), "[d e]", true}, // the last one has gone, and another has come
		{projects("a", "b", "f"), "[f]", false},
	} {
		if limit := call.PageLimit(req); limit > 0 {
			step.rows = step.rows[:min(limit, len(step.rows))]
		}
		var names []string
		page, next, err := call.Page(req, step.rows, call.Same)
		for _, p := range page {
			names = append(names, p.GetName())
		}
		if err != nil || fmt.Sprint(names) != step.want || (next != "") != step.more {
			t.Fatalf("got %v, next %q, %v; want %s", names, next, err, step.want)
		}
		req.PageToken = next
	}
}

func TestALargeRowIsAPage(t *testing.T) {
	large := slices.Repeat([]*projectpb.App{{Name: "0123456789"}}, 250_000) // 3 MB
	rows := projects("a", "b")
	rows[0].Apps, rows[1].Apps = large, large
	page, next, err := call.Page(&projectpb.ListProjectsRequest{}, rows, call.Same)
	if err != nil || len(page) != 1 || next == "" {
		t.Errorf("got %d rows, next %q, %v", len(page), next, err)
	}
}
