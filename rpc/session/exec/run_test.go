package exec_test

import (
	"testing"
	"time"

	"waypoint/internal/ids"
	"waypoint/rpc/session/exec"
)

func TestCommandsReturnTheirResult(t *testing.T) {
	f, n, e := attached(t, nil)
	commands := exec.Commands{Sessions: n.Sessions}
	type outcome struct {
		*exec.Result
		err error
	}
	start := func(limit time.Duration) chan outcome {
		ended := make(chan outcome, 1)
		go func() {
			result, err := commands.Run(t.Context(), e.ID, []string{"check"}, limit)
			ended <- outcome{result, err}
		}()
		return ended
	}
	ended := start(patience)
	stream, open := e.OpenExec()
	if open.GetArgv()[0] != "check" {
		t.Errorf("open %v", open)
	}
	reply(t, stream, exit(4))
	if o := <-ended; o.err != nil || *o.Result != (exec.Result{ExitCode: 4}) {
		t.Errorf("result %+v, %v", o.Result, o.err)
	}

	ended = start(time.Millisecond)
	stream, _ = e.OpenExec()
	if in, err := stream.Recv(); err != nil || !in.GetClose() {
		t.Fatalf("instance got %v, %v", in, err)
	}
	reply(t, stream, exit(137))
	if o := <-ended; o.err != nil || !o.Late {
		t.Errorf("late result %+v, %v", o.Result, o.err)
	}
	if _, err := commands.Run(t.Context(), ids.New(), []string{"check"}, patience); err == nil {
		t.Error("a command ran in an unknown instance")
	}
	if rows := f.Store.Read().ExecSessionsIn(e.ID); len(rows) > 0 {
		t.Errorf("recorded: %v", rows)
	}
}
