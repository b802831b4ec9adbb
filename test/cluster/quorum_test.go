package cluster

import (
	"context"
	"sync"
	"testing"
	"time"

	"waypoint/api/execpb"
	"waypoint/api/projectpb"
	"waypoint/client"
	"waypoint/errs"
)

// TestWithoutQuorum stops two nodes of three. Writes and linearizable reads fail with a clear error, and stale reads
// work. An instance that starts gets its configuration. Exec works, and is recorded when the quorum is back.
func TestWithoutQuorum(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	token := g.entrypointToken("shop")
	g.setGreeting("kept")
	runEntrypoint(t, g.Addrs(), g.CA, token, "exec sleep 6000")
	instance, home := g.home()
	g.greeting(home) // so that it has applied everything
	c := g.dial(home, g.Token)
	g.Nodes[(home+1)%3].Stop()
	g.Nodes[(home+2)%3].Stop()

	projects, shop := projectpb.NewProjectServiceClient(c.Conn()), &projectpb.GetProjectRequest{Name: "shop"}

	// These calls last until their deadline, so it does not grow with the load.
	expiring, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	var failing sync.WaitGroup
	defer failing.Wait()
	failing.Go(func() {
		_, err := projects.ApplyProject(expiring, &projectpb.ApplyProjectRequest{Name: "late"})
		if !errs.Is(err, errs.Unavailable) && !errs.Is(err, errs.OutcomeUnknown) {
			t.Errorf("a write: %v", err)
		}
	})
	failing.Go(func() {
		if _, err := projects.GetProject(expiring, shop); !errs.Is(err, errs.Unavailable) {
			t.Errorf("a linearizable read: %v", err)
		}
	})
	stale := client.WithStale(g.context(time.Minute))
	if reply, err := projects.GetProject(stale, shop); err != nil || reply.GetProject().GetName() != "shop" {
		t.Errorf("a stale read: %v, %v", reply, err)
	}

	out := runEntrypoint(t, g.Addrs(), g.CA, token, `echo "got $GREETING"`)
	eventually(t, "the start of another instance", func() bool { return out.String() != "" })
	if out.String() != "got kept\n" {
		t.Errorf("its child printed %q", out.String())
	}

	v := converse(t, g.dial(home, g.Token), instance)
	v.end()
	if reply, err := execpb.NewExecClient(c.Conn()).ListSessions(stale, &execpb.ListSessionsRequest{}); err != nil || len(reply.GetSessions()) != 0 {
		t.Errorf("recorded without a quorum: %v, %v", reply, err)
	}
	failing.Wait()
	g.restart((home + 1) % 3)
	recorded(t, c, v.id, "the session to be recorded", func(s *execpb.Session) bool { return s.GetExit() != nil && s.GetError() == "" })
}
