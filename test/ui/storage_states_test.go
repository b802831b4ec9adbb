package ui

import (
	"context"
	"fmt"
	"net/http/httptest"
	"path"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"waypoint/agent/web/ui"
	"waypoint/api/databasepb"
	"waypoint/api/historypb"
	"waypoint/api/machinepb"
	"waypoint/api/volumepb"
	"waypoint/test/must"
)

// fixedAnswers answers some methods with JSON, in which "@3h" is the time three hours ago. The cluster answers the rest.
type fixedAnswers struct {
	grpc.ClientConnInterface
	byMethod map[string]string
}

func (f fixedAnswers) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	text, found := f.byMethod[method]
	if !found {
		return f.ClientConnInterface.Invoke(ctx, method, args, reply, opts...)
	}
	text = regexp.MustCompile(`@\w+`).ReplaceAllStringFunc(text, func(age string) string {
		passed, _ := time.ParseDuration(age[1:])
		return time.Now().Add(-passed).Format(time.RFC3339)
	})
	return protojson.Unmarshal([]byte(text), reply.(proto.Message))
}

// threeMachines is a site whose machine n3 is off.
var threeMachines = map[string]string{
	databasepb.DatabaseService_ListDatabases_FullMethodName: `{"databases": [
		{"summary": "2 of 3 members, primary on n1; db-3 on n3: down", "database": {"id": "1", "state": 2, "createdAt": "@900h",
			"app": {"project": "shop", "app": "db", "workspace": "default"},
			"spec": {"engine": "postgres", "baseImage": "postgres:17", "backupEvery": "86400s", "backupKeep": "1209600s", "store": {"bucket": "acme", "path": "shop"}},
			"backups": {"fullAt": "@75h", "status": {"backedUpAt": "@3h", "testedAt": "@50h", "backupFailure": {"at": "@4h", "error": "the store is full"}}}},
			"members": [{"member": {"name": "db-1", "host": "n1"}, "role": 1, "state": "running", "instanceId": "I"},
				{"member": {"name": "db-2", "host": "n2"}, "role": 2, "state": "running"}, {"member": {"name": "db-3", "host": "n3"}, "state": "down"}]},
		{"healthy": true, "summary": "1 member, on n2", "database": {"id": "2", "app": {"project": "shop", "app": "db-restored", "workspace": "default"},
			"spec": {"engine": "postgres", "baseImage": "postgres:17", "backupEvery": "86400s", "origin": {"name": "db"}}}}]}`,
	volumepb.VolumeService_List_FullMethodName: `{"volumes": [{"project": "shop", "volume": {"name": "uploads", "workspace": "default", "createdAt": "@900h"},
		"backups": {"schedule": {"every": "3600s", "keep": "172800s", "store": {"bucket": "acme"}}, "status": {"backedUpAt": "@20m", "testedAt": "@30h"},
			"contents": {"count": 48, "oldestAt": "@48h"}},
		"copies": {"phase": 4, "writer": "n1", "confirmers": ["n2"], "holders": [{"machine": "n1", "holding": {"bytes": 734003200}}, {"machine": "n2"}]}}]}`,
	historypb.HistoryService_List_FullMethodName: `{"backups": [
		{"id": "B", "takenAt": "@10m", "reason": 5, "occasion": "before restore of uploads:/2026/photo.jpg", "target": "uploads:/2026/photo.jpg",
			"apps": [{"name": "web", "version": 12}], "databases": ["db"], "volumes": [{"name": "uploads", "readAt": "@10m"}], "bytes": 7e8, "onMachines": true},
		{"id": "C", "takenAt": "@1h", "reason": 1, "bytes": 2e6, "onMachines": true, "inBucket": true, "notes": ["much smaller than the backup before: volume uploads"]},
		{"id": "D", "takenAt": "@30h", "reason": 7, "occasion": "before a takeover", "onMachines": true, "obstacle": "it has only the files of uploads"}]}`,
	historypb.HistoryService_PlanRestore_FullMethodName: `{"effects": ["Database db returns to 10:30."], "question": "Restore it?", "forceAdvice": "Add -force."}`,
	machinepb.MachineService_List_FullMethodName: `{"machines": [{"registered": true, "up": true, "roles": ["leader", "manager"], "releases": {"server": "0.3.0"},
		"machine": {"name": "n1", "addr": "192.0.2.1", "facts": {"system": "Debian 12", "arch": "amd64", "bootedAt": "@200h", "cpus": 4, "cpuPercent": 23,
			"memoryBytes": 8589934592, "memoryAvailableBytes": 5e9, "diskBytes": 8e10, "diskFreeBytes": 3e10}},
		"workloads": [{"kind": "app", "app": {"project": "shop", "app": "web"}, "instances": 2, "ifOff": 2, "movesTo": ["n2"]},
			{"kind": "database", "app": {"project": "shop", "app": "db"}, "role": "primary", "ifOff": 3}]}],
		"check": {"machines": [{"machine": "n1", "findings": [{"effect": 2, "text": "Database shop/db stops.", "remedy": "Start n3.", "blocksDrain": true}]}]}}`,
}

// openWith opens a UI that gets fixed answers.
func openWith(t *testing.T, answers map[string]string) *browser {
	c, err := site.Dial(0)
	must.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	local := ui.NewLocal(site.Token)
	pages, err := ui.New(ui.Config{Conn: fixedAnswers{c.Conn(), answers}, Local: local, Now: time.Now, Logger: hclog.NewNullLogger()})
	must.NoError(t, err)
	server := httptest.NewTLSServer(pages)
	t.Cleanup(server.Close)
	t.Cleanup(pages.Close)
	b := open(t)
	b.base = server.URL
	b.do("log in", chromedp.Navigate(b.base+local.Path()))
	return b
}

// TestPagesOfReplicatedDataAreAccessible looks at what the cluster of these tests cannot have on its one machine.
func TestPagesOfReplicatedDataAreAccessible(t *testing.T) {
	b := openWith(t, threeMachines)
	for to, text := range map[string]string{
		"/data":                                 "700 MiB",
		"/data/shop/database/db":                "Replace db with db-restored",
		"/data/shop/volume/uploads":             "Oldest backup",
		"/projects/shop/backups":                "much smaller",
		"/projects/shop/backups/B":              "The whole site",
		"/projects/shop/restore":                "Restore it?",
		"/projects/shop/restore/choose?options": "Allow missing apps",
		"/machines/n1":                          "moves to n2",
		"/machines/n1/reboot":                   "Accept the interruption",
	} {
		look(b, "replicated-"+strings.TrimSuffix(path.Base(to), "?options"), to, fmt.Sprintf("document.body.innerText.includes(%q)", text))
	}
}
