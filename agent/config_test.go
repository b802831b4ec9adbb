package agent

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/agent/archiver"
	"waypoint/errs"
	"waypoint/test/must"
)

func TestNothingIsMadeWhereTheNodeCouldNotListen(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	defer taken.Close()
	addr, dir := taken.Addr().String(), filepath.Join(t.TempDir(), "n1")
	for flag, cfg := range map[string]Config{
		"-addr":        {DataDir: dir, Addr: addr, GossipAddr: "127.0.0.1:0", Bootstrap: true},
		"-gossip-addr": {DataDir: dir, Addr: "127.0.0.1:0", GossipAddr: addr, Bootstrap: true},
		"-http-addr":   {DataDir: dir, Addr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0", HTTP: HTTPConfig{Addr: addr}, Bootstrap: true},
	} {
		err := cfg.checkFirstStart(t.Context())
		if !errs.Is(err, errs.Unavailable) || !strings.Contains(err.Error(), flag+"="+addr) {
			t.Errorf("%s: %v", flag, err)
		}
	}
	missing := HTTPConfig{Cert: filepath.Join(dir, "web.crt"), Key: filepath.Join(dir, "web.key")}
	if err := (Config{DataDir: dir, HTTP: missing, Bootstrap: true}).checkFirstStart(t.Context()); !errs.Is(err, errs.Invalid) {
		t.Errorf("without the certificate for HTTPS: %v", err)
	}
	unwritable := AuditConfig{Log: filepath.Join(dir, "none", "audit.log")}
	if err := (Config{DataDir: dir, Audit: unwritable, Bootstrap: true}).checkFirstStart(t.Context()); !errs.Is(err, errs.Unavailable) || !strings.Contains(err.Error(), "-audit-log") {
		t.Errorf("without a directory for the audit log: %v", err)
	}
	free := Config{DataDir: dir, Addr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0", Bootstrap: true}
	if err := free.checkFirstStart(t.Context()); err != nil {
		t.Error(err)
	}
	must.NoError(t, os.MkdirAll(dir, 0o700))
	must.NoError(t, os.WriteFile(filepath.Join(dir, "node.json"), nil, 0o600))
	if err := (Config{DataDir: dir, Addr: addr, Bootstrap: true}).checkFirstStart(t.Context()); err != nil {
		t.Errorf("of a folder that is not empty: %v", err)
	}
}

func TestEveryMistakeIsTold(t *testing.T) {
	err := Config{Bootstrap: true, JoinToken: "x", Addr: "foo", Profile: "z", LogStore: "y", HTTP: HTTPConfig{Addr: "bar", Key: "k"},
		Archives: archiver.Settings{Command: "send"}}.Validate()
	for _, want := range []string{"-archive-command=send", "-data-dir", "only one of them", "-profile=z", "-log-store=y", "-addr=foo", "-http-addr=bar", "-http-cert"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v does not tell of %s", err, want)
		}
	}
}

func TestArchivesAreOutsideOfTheDataDirectory(t *testing.T) {
	for dir, allowed := range map[string]bool{"/data": false, "/data/archives": false, "/data/../data/x": false, "/": true, "/data-archives": true, "/..data": true} {
		cfg := Config{DataDir: "/data", Archives: archiver.Settings{Dir: dir, Every: time.Minute, Keep: 1}}
		if err := cfg.Validate(); (err == nil) != allowed {
			t.Errorf("%s: %v", dir, err)
		}
	}
	err := Config{DataDir: "/data", Archives: archiver.Settings{Dir: "/archives", Every: time.Second}}.Validate()
	if err == nil || !strings.Contains(err.Error(), "-archive-every=1s") || !strings.Contains(err.Error(), "-archive-keep=0") {
		t.Errorf("%v does not tell of both", err)
	}
}
