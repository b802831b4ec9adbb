package hosts

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"waypoint/api/entrypointpb"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

const original = "127.0.0.1\tlocalhost\n10.0.1.9\tshop-1\n"

func newUpdater(t *testing.T) *Updater {
	u := &Updater{
		Path: filepath.Join(t.TempDir(), "hosts"), Subnet: netip.MustParsePrefix("10.0.1.0/24"),
		Current: func() bool { return true }, Warn: func(message string) { t.Error(message) }, Every: time.Millisecond,
	}
	must.NoError(t, os.WriteFile(u.Path, []byte(original), 0o600))
	return u
}

// added returns the lines after the original ones, sorted, as "ADDRESS NAME,...".
func added(t *testing.T, u *Updater) string {
	text, err := os.ReadFile(u.Path)
	must.NoError(t, err)
	rest, ok := strings.CutPrefix(string(text), original)
	if !ok {
		t.Fatalf("the file is %q", text)
	}
	lines := strings.SplitAfter(strings.ReplaceAll(strings.ReplaceAll(rest, mark, ","), "\t", " "), ",")
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// A function stands in for the engine. It loses a name as swarms of Docker 29 do after a machine was cut off.
func TestThereAreLinesOnlyWhileTheEngineIsWrong(t *testing.T) {
	u, names := newUpdater(t), make(chan *entrypointpb.Names)
	var lost atomic.Bool
	u.Names, u.Known = names, func(context.Context, string) bool { return !lost.Load() }
	var reported atomic.Value
	u.Report = func(lost []string) { reported.Store(strings.Join(lost, ",")) }
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	running.Go(func() { u.Run(ctx) })
	defer running.Wait()
	defer cancel()
	await := func(want string) {
		t.Helper()
		wait.For(t, time.Minute, "the lines "+want, func() bool { return added(t, u) == want })
	}

	names <- &entrypointpb.Names{Names: []*entrypointpb.Name{
		{Name: "api", Addresses: []string{"10.0.1.2", "10.0.1.3", "192.0.2.1", "10.0.1.4 example.com"}, Override: true},
		{Name: "db", Override: true},
		{Name: "a\nb", Override: true},
	}}
	await("10.0.1.2 api,10.0.1.3 api,255.255.255.255 db,")
	names <- &entrypointpb.Names{Names: []*entrypointpb.Name{{Name: "api", Addresses: []string{"10.0.1.5"}}}}
	await("")
	lost.Store(true)
	await("10.0.1.5 api,")
	wait.For(t, time.Minute, "a report of the name api", func() bool { return reported.Load() == "api" })
	lost.Store(false)
	await("")
	wait.For(t, time.Minute, "a report of no name", func() bool { return reported.Load() == "" })
}

func TestLinesExpireWithoutANode(t *testing.T) {
	u, now := newUpdater(t), time.Now()
	u.latest.Store(&entrypointpb.Names{Names: []*entrypointpb.Name{{Name: "api", Addresses: []string{"10.0.1.2"}, Override: true}}})
	u.update(now)
	u.Current = func() bool { return false }
	if pause := u.update(now.Add(staleAfter)); pause == 0 || added(t, u) == "" {
		t.Errorf("the lines are gone early, or stay for good: %s", pause)
	}
	if u.update(now.Add(staleAfter + time.Second)); added(t, u) != "" {
		t.Errorf("the lines are %q", added(t, u))
	}
}

func TestOwnNamesLeadToThisContainer(t *testing.T) {
	u := newUpdater(t)
	u.Own = OwnLines(u.Path, "shop-1", []string{"shop", "alias", "a#b"})
	done := false
	u.OwnDone = func() { done = true }
	u.latest.Store(&entrypointpb.Names{Names: []*entrypointpb.Name{
		{Name: "api", Addresses: []string{"10.0.1.2"}, Override: true},
		{Name: "shop", Addresses: []string{"10.0.1.3"}, Override: true},
	}})
	u.update(time.Now())
	if got := added(t, u); got != "10.0.1.2 api,10.0.1.9 alias,10.0.1.9 shop," || !done {
		t.Errorf("the lines are %q; done: %t", got, done)
	}
	if again := OwnLines(u.Path, "shop", []string{"shop"}); again != nil {
		t.Errorf("our own lines count as the engine's: %q", again)
	}
}
