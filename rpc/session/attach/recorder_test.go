package attach

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"waypoint/api/commandpb"
	"waypoint/errs"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

const patience = 10 * time.Second

// cluster is an Applier that keeps the commands it was given.
type cluster struct {
	mu       sync.Mutex
	attempts []*commandpb.Command
	answer   func(name string) error
	refused  *commandpb.Result // what comes with an error
}

func (c *cluster) Apply(_ context.Context, cmd *commandpb.Command) (*commandpb.Result, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.attempts = append(c.attempts, cmd)
	return c.refused, c.answer(nameOf(cmd))
}

// requests returns the request ids of the attempts to apply a command.
func (c *cluster) requests(name string) (list []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, cmd := range c.attempts {
		if nameOf(cmd) == name {
			list = append(list, cmd.GetRequestId())
		}
	}
	return list
}

func (c *cluster) set(answer func(name string) error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.answer = answer
}

func command(name string) *commandpb.Command {
	return &commandpb.Command{Kind: &commandpb.Command_ExecEnd{ExecEnd: &commandpb.ExecEnd{Id: name}}}
}

func nameOf(cmd *commandpb.Command) string { return cmd.GetExecEnd().GetId() }

func newRecorder(t *testing.T, answer func(name string) error) (*Recorder, *cluster) {
	c := &cluster{answer: answer}
	node := Node{ID: "n", Applier: c}.WithDefaults()
	life := NewLifetime(node.Logger)
	t.Cleanup(life.Close)
	return NewRecorder(node, life), c
}

func noQuorum(string) error { return errs.New(errs.Unavailable, "no quorum") }

func accept(string) error { return nil }

func TestFailingCommandsDoNotDelayOtherKeys(t *testing.T) {
	r, _ := newRecorder(t, func(name string) error {
		if strings.HasPrefix(name, "bad") {
			return errs.New(errs.Deadline, "timeout")
		}
		return nil
	})
	for i := range 10 * recordWriters {
		r.Add(fmt.Sprint("bad", i), command(fmt.Sprint("bad", i)), nil)
	}
	for i := range 100 {
		done := make(chan error, 1)
		r.Add(fmt.Sprint("good", i), command("good"), func(err error) { done <- err })
		select {
		case err := <-done:
			must.NoError(t, err)
		case <-time.After(wait.Scaled(patience)):
			t.Fatalf("command %d is not applied", i)
		}
	}
	if got := r.Len(); got != 10*recordWriters {
		t.Errorf("%d commands are waiting", got)
	}
}

func TestCommandsOfAKeyAreAppliedInOrderAndOnce(t *testing.T) {
	r, c := newRecorder(t, noQuorum)
	var applied []string
	done := make(chan struct{})
	for i := range 5 {
		name := fmt.Sprint(i)
		r.Add("k", command(name), func(err error) {
			applied = append(applied, fmt.Sprint(name, " ", errs.KindOf(err)))
			if name == "4" {
				close(done)
			}
		})
	}
	wait.For(t, patience, "a retry", func() bool { return len(c.requests("0")) > 2 })
	if ids := c.requests("0"); len(slices.Compact(ids)) != 1 || ids[0] == "" {
		t.Errorf("the attempts have the request ids %q", ids)
	}
	r.Remove("k", func(cmd *commandpb.Command) bool { return nameOf(cmd) <= "1" }) // 0 was tried
	c.set(func(name string) error {
		if name == "2" {
			return errs.New(errs.Exhausted, "too large")
		}
		return nil
	})
	<-done
	if want := "[0 KIND_UNSPECIFIED 2 KIND_EXHAUSTED 3 KIND_UNSPECIFIED 4 KIND_UNSPECIFIED]"; fmt.Sprint(applied) != want {
		t.Errorf("applied %v, want %s", applied, want)
	}
	if r.Len() != 0 || r.Waiting("k") != 0 {
		t.Errorf("%d commands are waiting", r.Len())
	}
}

func TestDroppedCommandsAreNotRetried(t *testing.T) {
	r, c := newRecorder(t, noQuorum)
	r.Add("k", command("dropped"), func(error) { t.Error("a dropped command is reported") })
	wait.For(t, patience, "an attempt", func() bool { return len(c.requests("dropped")) > 0 })
	r.Drop("k")
	c.set(accept)
	done := make(chan struct{})
	r.Add("k", command("next"), func(error) { close(done) })
	<-done
	if r.Len() != 0 {
		t.Errorf("%d commands are waiting", r.Len())
	}
}

func TestFlushAppliesWhatIsLeft(t *testing.T) {
	r, c := newRecorder(t, noQuorum)
	for i := range 3 {
		r.Add(fmt.Sprint(i%2), command(fmt.Sprint(i)), nil)
	}
	r.life.Close()
	r.Flush(t.Context())
	if r.Len() != 3 {
		t.Errorf("%d commands are waiting without a quorum", r.Len())
	}
	c.set(accept)
	r.Flush(t.Context())
	if r.Len() != 0 {
		t.Errorf("%d commands are waiting", r.Len())
	}
}

func TestBusyKeysDoNotDelayOthers(t *testing.T) {
	r, _ := newRecorder(t, accept)
	done := make(chan struct{})
	for i := range 2 * recordWriters {
		key := fmt.Sprint("busy", i)
		var again func(error)
		again = func(error) {
			select {
			case <-done:
			default:
				r.Add(key, command(key), again)
			}
		}
		again(nil)
	}
	r.Add("k", command("k"), func(error) { close(done) })
	select {
	case <-done:
	case <-time.After(wait.Scaled(patience)):
		t.Error("the command is not applied")
	}
}

func TestCommandThatFailsInTheStateMachineIsNotRetried(t *testing.T) {
	r, c := newRecorder(t, func(string) error { return errs.New(errs.Internal, "defect") })
	c.refused = &commandpb.Result{}
	done := make(chan error, 1)
	r.Add("k", command("k"), func(err error) { done <- err })
	if err := <-done; !errs.Is(err, errs.Internal) {
		t.Errorf("done with %v", err)
	}
}

func TestRequestIDsFollowTheClusterTime(t *testing.T) {
	r, c := newRecorder(t, noQuorum)
	var ahead atomic.Int64
	r.node.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	r.Add("k", command("k"), nil)
	wait.For(t, patience, "an attempt", func() bool { return len(c.requests("k")) > 0 })
	ahead.Store(int64(time.Hour)) // the node learns that it was behind
	wait.For(t, patience, "a new request ID", func() bool {
		list := c.requests("k")
		return list[0] != list[len(list)-1]
	})
}
