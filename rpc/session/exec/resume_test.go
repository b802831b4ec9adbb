package exec_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/encoding/protowire"

	"waypoint/api/commandpb"
	"waypoint/api/entrypointpb"
	"waypoint/api/execpb"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
	"waypoint/test/sessiontest"
)

// resumed returns the message that resumes the session of open.
func resumed(open *execpb.Open) *execpb.Open {
	again := openOf(open.GetInstanceId())
	again.SessionId, again.Resume = open.GetSessionId(), &execpb.Resume{Stdout: 3}
	return again
}

func opened(t *testing.T, stream entrypointpb.Entrypoint_ExecClient, s *testClient) {
	t.Helper()
	out := &execpb.Output{Kind: &execpb.Output_Opened{Opened: &execpb.Opened{Pid: 9}}}
	reply(t, stream, out)
	if out := <-s.out; out.GetOpened().GetPid() != 9 {
		t.Fatalf("got %v, want opened", out)
	}
}

// record waits for the record of a session to meet a condition.
func record(t *testing.T, f *rpctest.Fixture, id, what string, good func(*execpb.Session) bool) *execpb.Session {
	t.Helper()
	var row *execpb.Session
	wait.For(t, patience, what, func() bool {
		row = f.Store.Read().ExecSession(id)
		return good(row)
	})
	return row
}

func TestSessionIsNotClosedWhenItsClientIsLost(t *testing.T) {
	f, n, e := attached(t, nil)
	open := openOf(e.ID)
	s := run(t, n, open)
	stream, got := e.OpenExec()
	if got.GetTokenId() != "token-a" {
		t.Errorf("open %v", got)
	}
	opened(t, stream, s)
	running := record(t, f, open.GetSessionId(), "the beginning to be recorded", func(r *execpb.Session) bool { return r != nil })
	if running.GetSubject() != "alice" || running.GetArgv()[0] != "sh" || running.GetNodeId() != n.ID || running.GetDeploymentId() == "" || running.GetApp().GetApp() != "web" {
		t.Errorf("the record is %v", running)
	}
	s.leave()
	if in, err := stream.Recv(); err == nil {
		t.Errorf("instance got %v", in)
	}
	record(t, f, open.GetSessionId(), "an unknown end to be recorded", func(r *execpb.Session) bool { return r.GetEndedAt() != nil && r.GetExit() == nil })

	later := run(t, n, resumed(open))
	stream, got = e.OpenExec()
	if got.GetResume().GetStdout() != 3 {
		t.Errorf("open %v", got)
	}
	opened(t, stream, later)
	record(t, f, open.GetSessionId(), "the session to be recorded as running", func(r *execpb.Session) bool { return r.GetEndedAt() == nil })
	reply(t, stream, exit(5))
	later.exits(t, 5)
	if in, err := stream.Recv(); err != nil || !in.GetAck().GetExit() {
		t.Errorf("instance got %v, %v", in, err)
	}
	if err := later.end(t); err != nil {
		t.Errorf("session ended with %v", err)
	}
	record(t, f, open.GetSessionId(), "the exit to be recorded", func(r *execpb.Session) bool { return r.GetExit().GetCode() == 5 && r.GetError() == "" })
}

func TestResumeReplacesTheOlderConnection(t *testing.T) {
	_, n, e := attached(t, nil)
	open := openOf(e.ID)
	s := run(t, n, open)
	stream, _ := e.OpenExec()
	opened(t, stream, s)

	foreign := resumed(open)
	foreign.TokenId = "token-b"
	if err := run(t, n, foreign).end(t); !errs.Is(err, errs.PermissionDenied) {
		t.Errorf("another token: %v", err)
	}
	later := run(t, n, resumed(open))
	if err := s.end(t); !errs.Is(err, errs.Canceled) || !strings.Contains(err.Error(), "resumed over another connection") {
		t.Errorf("the older one ended with %v", err)
	}
	stream, _ = e.OpenExec()
	opened(t, stream, later)
	later.in <- &execpb.Input{Kind: &execpb.Input_Close{Close: true}}
	if in, err := stream.Recv(); err != nil || !in.GetClose() {
		t.Errorf("instance got %v, %v", in, err)
	}
}

func TestDrainMovesSessions(t *testing.T) {
	f := rpctest.New(t)
	_, token := sessiontest.Deploy(f)
	a, b := sessiontest.NewNode(t, f, nil), sessiontest.NewNode(t, f, nil)
	e := attach(t, a, token, ids.New(), 1)
	moving := openOf(e.ID)
	first := run(t, a, moving)
	stream, _ := e.OpenExec()
	opened(t, stream, first)

	drained := make(chan int, 1)
	go func() { drained <- a.Drain(t.Context()) }()
	if move := e.Recv().GetMove(); move == nil {
		t.Fatal("the instance got no move")
	}
	next := attach(t, b, token, e.ID, 2)
	e.Drop()
	if err := first.end(t); !errs.Is(err, errs.Unavailable) || !strings.Contains(err.Error(), "moved") {
		t.Errorf("session ended with %v", err)
	}
	if left := <-drained; left != 0 {
		t.Errorf("%d instances are left", left)
	}
	later := run(t, b, resumed(moving))
	stream, _ = next.OpenExec()
	opened(t, stream, later)
	record(t, f, moving.GetSessionId(), "the session to be recorded at its new home", func(r *execpb.Session) bool {
		return r.GetNodeId() == b.ID && r.GetEndedAt() == nil
	})
}

func TestSessionIsResumedAtOnceWhenItsInstanceAttachesAgain(t *testing.T) {
	for _, name := range []string{"here", "elsewhere"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := rpctest.New(t)
				_, token := sessiontest.Deploy(f)
				a, b := sessiontest.NewNode(t, f, nil), sessiontest.NewNode(t, f, nil)
				to := map[string]*sessiontest.Node{"here": a, "elsewhere": b}[name]
				e := attach(t, a, token, ids.New(), 1)
				moving := openOf(e.ID)
				first := run(t, a, moving)
				stream, _ := e.OpenExec()
				opened(t, stream, first)

				next := attach(t, to, token, e.ID, 2) // the older connection is still open
				if err := first.end(t); !errs.Is(err, errs.Unavailable) || !strings.Contains(err.Error(), "moved") {
					t.Errorf("session ended with %v", err)
				}
				later := run(t, to, resumed(moving))
				stream, _ = next.OpenExec()
				opened(t, stream, later)
			})
		})
	}
}

func TestSessionsDoNotWaitForTheirRecords(t *testing.T) {
	f, n, e := attached(t, nil)
	f.OnApply(func(*commandpb.Command) error { return errs.New(errs.Unavailable, "no leader") })
	open := openOf(e.ID)
	open.Argv = []string{"sh", strings.Repeat("é", 4<<10)}
	s := run(t, n, open)
	stream, _ := e.OpenExec()
	opened(t, stream, s)
	reply(t, stream, exit(0))
	if out := <-s.out; out.GetExit() == nil {
		t.Errorf("got %v", out)
	}
	s.leave()
	_ = s.end(t) // nil, or that the client has left
	if row := f.Store.Read().ExecSession(open.GetSessionId()); row != nil {
		t.Fatalf("there is a record already: %v", row)
	}
	f.OnApply(nil)
	row := record(t, f, open.GetSessionId(), "the session to be recorded", func(r *execpb.Session) bool { return r.GetExit() != nil })
	if !row.GetArgvCut() || len(row.GetArgv()) != 2 || len(row.GetArgv()[0])+len(row.GetArgv()[1]) > 4<<10 {
		t.Errorf("the record has %d bytes of arguments", len(row.GetArgv()[1]))
	}
}

func TestSessionWithAReusedIDDoesNotChangeTheRecord(t *testing.T) {
	var logged wait.Buffer
	f, n, e := attached(t, func(c *sessiontest.Config) {
		c.Node.Logger = hclog.New(&hclog.LoggerOptions{Output: &logged, Level: hclog.Warn})
	})
	open := openOf(e.ID)
	for code := range int32(2) {
		s := run(t, n, open)
		stream, _ := e.OpenExec()
		opened(t, stream, s)
		reply(t, stream, exit(code))
		if out := <-s.out; out.GetExit().GetCode() != code {
			t.Errorf("got %v", out)
		}
		s.leave()
		_ = s.end(t) // nil, or that the client has left
		record(t, f, open.GetSessionId(), "the first session", func(r *execpb.Session) bool { return r.GetExit() != nil })
		open.Argv = []string{"rm", "-r"}
	}
	wait.For(t, patience, "a log line about the second session", func() bool {
		return strings.Contains(logged.String(), "refuses to record an exec session") && strings.Contains(logged.String(), "rm")
	})
	if row := f.Store.Read().ExecSession(open.GetSessionId()); row.GetExit().GetCode() != 0 || row.GetArgv()[0] != "sh" {
		t.Errorf("the record is %v", row)
	}
}

func TestLongRefusalDoesNotDelayOtherRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, n, e := attached(t, nil)
		sessiontest.RefuseLarge(f)
		var sessions []string
		for _, message := range []string{strings.Repeat("no such program ", 12<<10), "no such program"} {
			open := openOf(e.ID)
			open.SessionId = ids.New()
			sessions = append(sessions, open.GetSessionId())
			s := run(t, n, open)
			stream, _ := e.OpenExec()
			opened(t, stream, s)
			refused := &execpb.Output{Kind: &execpb.Output_Refused{Refused: errs.ToProto(errs.New(errs.NotFound, "%s", message))}}
			reply(t, stream, refused)
			<-s.out
			must.NoError(t, s.end(t))
		}
		for _, id := range sessions {
			row := record(t, f, id, "the end of the session to be recorded", func(r *execpb.Session) bool { return r.GetEndedAt() != nil })
			if !strings.HasPrefix(row.GetError(), "no such program") || len(row.GetError()) > 4<<10 {
				t.Errorf("the record has an error of %d bytes", len(row.GetError()))
			}
		}
	})
}

func TestInstanceCannotHideACommand(t *testing.T) {
	f, n, e := attached(t, nil)
	sessiontest.RefuseLarge(f)
	large := &execpb.Exit{Code: 7}
	large.ProtoReflect().SetUnknown(protowire.AppendBytes(protowire.AppendTag(nil, 99, protowire.BytesType), make([]byte, 600<<10)))
	for name, answer := range map[string]*execpb.Output{
		"an exit without a start": {Kind: &execpb.Output_Exit{Exit: &execpb.Exit{Code: 7}}},
		"a large exit":            {Kind: &execpb.Output_Exit{Exit: large}},
		"a refusal":               {Kind: &execpb.Output_Refused{Refused: errs.ToProto(errs.New(errs.NotFound, "no such program"))}},
	} {
		open := openOf(e.ID)
		s := run(t, n, open)
		stream, _ := e.OpenExec()
		reply(t, stream, answer)
		<-s.out
		s.leave()
		_ = s.end(t) // nil, or that the client has left
		row := record(t, f, open.GetSessionId(), "the end of the session to be recorded", func(r *execpb.Session) bool { return r.GetEndedAt() != nil })
		if row.GetArgv()[0] != "sh" || row.GetExit().GetCode() != answer.GetExit().GetCode() {
			t.Errorf("after %s the record is %v", name, row)
		}
	}
	silent := openOf(e.ID)
	s := run(t, n, silent)
	e.OpenExec()
	record(t, f, silent.GetSessionId(), "a command without an answer to be recorded", func(r *execpb.Session) bool { return r != nil })
	s.leave()
}
