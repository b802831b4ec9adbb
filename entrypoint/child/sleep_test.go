package child

import (
	"context"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"waypoint/api/entrypointpb"
	"waypoint/entrypoint/files"
	"waypoint/internal/wait"
)

func TestTheChildSleepsOnlyWhileANodeCanWakeIt(t *testing.T) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	reaper := NewReaper(StartProcess)
	tasks.Go(func() { reaper.Run(ctx) })

	var alone atomic.Bool
	orders := make(chan *entrypointpb.Sleep, 1)
	configs := make(chan *entrypointpb.Config, 1)
	signals := make(chan os.Signal, 1)
	states := make(chan *entrypointpb.ChildState, 100)
	result := make(chan Result, 1)
	orders <- &entrypointpb.Sleep{Nap: 1, Asleep: true}
	configs <- &entrypointpb.Config{}
	go func() {
		result <- Run(Config{
			Argv: []string{"sleep", "600"}, Env: os.Environ(), Stdin: os.Stdin,
			ConfigDeadline: time.Now().Add(time.Hour), Stop: Stop{Signal: syscall.SIGTERM, Grace: time.Second},
			Reaper: reaper, Files: files.NewSet((*os.File).Write), Signals: signals, Configs: configs,
			Sleep:  SleepOptions{Orders: orders, Attached: func() bool { return !alone.Load() }, MaxAlone: 60 * time.Millisecond},
			Report: func(s *entrypointpb.ChildState) { states <- s },
			Log:    func(string) {},
		})
	}()
	await := func(asleep bool, starts uint32, ended int64) {
		t.Helper()
		for {
			select {
			case s := <-states:
				if s.GetAsleep() == asleep && (s.GetPid() == 0) == asleep && s.GetStarts() == starts && s.GetEndedNap() == ended {
					return
				}
			case <-time.After(wait.Scaled(testTimeout)):
				t.Fatalf("no report says asleep %t after %d starts and nap %d", asleep, starts, ended)
			}
		}
	}
	await(true, 0, 0) // A new instance of a sleeping app does not start it.
	alone.Store(true)
	await(false, 1, 1)
	alone.Store(false)

	orders <- &entrypointpb.Sleep{Nap: 1, Asleep: true} // That sleep has ended, so the child may have requests.
	orders <- &entrypointpb.Sleep{Nap: 2}
	await(false, 1, 2)

	orders <- &entrypointpb.Sleep{Nap: 3, Asleep: true}
	orders <- &entrypointpb.Sleep{Nap: 3}
	await(false, 2, 3)

	orders <- &entrypointpb.Sleep{Nap: 4, Asleep: true, ForUpdate: true}
	await(true, 2, 3)
	awaitHalted(t, states)
	orders <- &entrypointpb.Sleep{Nap: 4}
	await(false, 3, 4)

	orders <- &entrypointpb.Sleep{Nap: 5, Asleep: true} // An update finds the app asleep.
	await(true, 3, 4)
	orders <- &entrypointpb.Sleep{Nap: 6, Asleep: true, ForUpdate: true}
	awaitHalted(t, states)
	signals <- syscall.SIGTERM
	if got := <-result; !got.Signaled {
		t.Errorf("the entrypoint has ended with %+v", got)
	}
}

func awaitHalted(t *testing.T, states <-chan *entrypointpb.ChildState) {
	t.Helper()
	for {
		select {
		case s := <-states:
			if s.GetHalted() {
				return
			}
		case <-time.After(wait.Scaled(testTimeout)):
			t.Fatal("no report says that the child has halted")
		}
	}
}
