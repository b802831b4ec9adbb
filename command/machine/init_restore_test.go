package machine

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"waypoint/api/bucketpb"
	"waypoint/command/cli"
	"waypoint/command/contexts"
	"waypoint/command/machine/restore"
	"waypoint/machine/admin/setup"
	"waypoint/test/must"
)

func TestOnlyARealRestoreTakesOverTheContext(t *testing.T) {
	store, err := contexts.New((&cli.Env{Environ: []string{"HOME=" + t.TempDir()}}).Getenv)
	must.NoError(t, err)
	save := func(l *savedLogins, addr, token string) string {
		l.store = store
		must.NoError(t, l.Save(setup.Login{Addrs: []string{addr}, CA: "sha256:aa", Token: token}))
		names, saved := l.all()
		return fmt.Sprint(names, saved["default"].Addrs)
	}
	save(&savedLogins{}, "a:1", "old")
	if got := save(&savedLogins{isTrial: true, replacesAddrs: true}, "t:1", "new"); got != "[default trial] [a:1]" {
		t.Errorf("after a trial: %s", got)
	}
	if got := save(&savedLogins{replacesAddrs: true}, "d:1", "old"); got != "[default trial] [d:1]" {
		t.Errorf("after a restore: %s", got)
	}
}

func TestRepeatedRestoreMustBeTheSame(t *testing.T) {
	begun := &bucketpb.Restore{Trial: true, ManifestId: "m1"}
	must.NoError(t, (&restoreFlags{Options: restore.Options{Trial: true}}).checkSame(begun))
	for _, options := range []restore.Options{{}, {Trial: true, Manifest: "m2"}} {
		if (&restoreFlags{Options: options}).checkSame(begun) == nil {
			t.Errorf("%+v goes on with %v", options, begun)
		}
	}
}

func TestRestoreIsReadyOnlyWithAllSites(t *testing.T) {
	for state, want := range map[string]error{
		restore.Restored: nil, restore.Omitted: cli.ExitCode(cli.ExitTodo), restore.Failed: cli.ExitCode(1),
	} {
		report := restoreOutput{Sites: []*restore.Site{
			{Project: "blog", Workspace: "default", State: restore.Restored, DataAt: time.Unix(1_700_000_000, 0)},
			{Project: "shop", Workspace: "default", State: state},
		}}
		report.DNSRecords = []dnsRecord{{"blog.example.com", "A", "203.0.113.4"}}
		var out strings.Builder
		err := report.print(&cli.Env{Stdout: &out}, &setup.Result{}, false)
		has := func(text string) bool { return strings.Contains(out.String(), text) }
		if !errors.Is(err, want) || has("Ready") != (want == nil) || !has("2023-11-14 22:13:20 UTC") || !has("203.0.113.4") {
			t.Errorf("a site that is %s gives %v:\n%s", state, err, &out)
		}
	}
}
