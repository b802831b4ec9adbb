//go:build linux

package faults

import (
	"context"
	"errors"
	"syscall"
	"time"

	"waypoint/test/harness"
)

// leaveLimit is how long a node may take to leave after SIGTERM.
const leaveLimit = 30 * time.Second

// processFaults are what happens to nodes' processes.
func processFaults() []fault {
	return []fault{
		{name: "kill", begin: kill},
		{name: "kill all", begin: killAll, alone: true},
		{name: "power cut", begin: cutPower, alone: true},
		{name: "stop", begin: stop},
		{name: "repeated stops", begin: stopRepeatedly},
		{name: "restart", begin: restart},
		{name: "interrupted snapshot", begin: interruptSnapshot, slow: true, alone: true},
		{name: "rolling restart", begin: rollingRestart, slow: true, alone: true},
	}
}

// kill ends a node with SIGKILL.
func kill(ctx context.Context, s *injection) (healFunc, error) {
	n := s.victim(ctx)
	s.timeline.note("kill %s", n.Name)
	n.Kill()
	return func(ctx context.Context) error { return s.startAgain(ctx, n) }, nil
}

// killAll ends all nodes at the same time.
func killAll(_ context.Context, s *injection) (healFunc, error) {
	s.timeline.note("kill all nodes")
	var starts []healFunc
	for _, n := range s.members() {
		n.Kill()
		starts = append(starts, func(ctx context.Context) error { return s.startAgain(ctx, n) })
	}
	return func(ctx context.Context) error { return healAll(ctx, starts) }, nil
}

// cutPower ends one node or all at the same time, and their disks forget what was
// not synced.
func cutPower(ctx context.Context, s *injection) (healFunc, error) {
	victims := s.members()
	if s.random.IntN(2) == 0 {
		victims = []*harness.Node{s.victim(ctx)}
	}
	var starts []healFunc
	for _, n := range victims {
		s.timeline.note("cut the power of %s", n.Name)
		n.Kill()
		starts = append(starts, func(ctx context.Context) error { return s.startAgain(ctx, n) })
	}
	for _, n := range victims {
		if err := s.disks[n.Name].CutPower(s.random); err != nil {
			return nil, err
		}
	}
	return func(ctx context.Context) error { return healAll(ctx, starts) }, nil
}

// startAgain starts a node's process from its data directory.
func (w *testbed) startAgain(ctx context.Context, n *harness.Node) error {
	w.timeline.note("start %s", n.Name)
	return n.Start(ctx)
}

// stop suspends a node with SIGSTOP: its connections stay open, but nothing answers.
func stop(ctx context.Context, s *injection) (healFunc, error) {
	n := s.victim(ctx)
	s.timeline.note("stop %s", n.Name)
	n.Signal(syscall.SIGSTOP)
	return func(context.Context) error {
		s.timeline.note("continue %s", n.Name)
		n.Signal(syscall.SIGCONT)
		return nil
	}, nil
}

// stopRepeatedly suspends and resumes a node again and again, as on an overloaded
// machine.
func stopRepeatedly(ctx context.Context, s *injection) (healFunc, error) {
	n := s.victim(ctx)
	s.timeline.note("make %s stopRepeatedly", n.Name)
	working, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for working.Err() == nil {
			n.Signal(syscall.SIGSTOP)
			harness.Pause(working, s.between(100*time.Millisecond, 1500*time.Millisecond))
			n.Signal(syscall.SIGCONT)
			harness.Pause(working, s.between(50*time.Millisecond, 800*time.Millisecond))
		}
	}()
	return func(context.Context) error {
		cancel()
		<-done
		s.timeline.note("%s runs again", n.Name)
		return nil
	}, nil
}

// restart stops a node gracefully and starts it again.
func restart(ctx context.Context, s *injection) (healFunc, error) {
	n := s.victim(ctx)
	s.timeline.note("terminate %s", n.Name)
	if err := terminate(ctx, n); err != nil {
		return nil, err
	}
	return func(ctx context.Context) error { return s.startAgain(ctx, n) }, nil
}

func terminate(ctx context.Context, n *harness.Node) error {
	ctx, cancel := context.WithTimeout(ctx, leaveLimit)
	defer cancel()
	return n.Terminate(ctx)
}

// rollingRestart restarts one node after the other, as an upgrade does.
func rollingRestart(ctx context.Context, s *injection) (healFunc, error) {
	for _, n := range s.members() {
		s.timeline.note("restart %s", n.Name)
		if err := terminate(ctx, n); err != nil {
			return nil, err
		}
		if err := errors.Join(s.checkService(ctx, n), n.Start(ctx)); err != nil {
			return nil, err
		}
		if _, err := s.recover(ctx); err != nil {
			return nil, err
		}
	}
	return nil, nil
}
