package runner

import (
	"context"
	"sync"
	"time"

	"waypoint/api/runnerpb"
	"waypoint/client/attach"
	"waypoint/protocol"
	"waypoint/version"
)

const (
	outputChunk    = 31 << 10 // bytes of output per message
	welcomeTimeout = 10 * time.Second
	renewDefault   = 5 * time.Second
	maxRenewals    = 32 // number of pending renewals that a stream remembers
)

type (
	attachClient = attach.Client[runnerpb.Up, runnerpb.Down]
	attachStream = attach.Stream[runnerpb.Up, runnerpb.Down]
)

// newAttachClient returns the client for the runner's streams. They do not overlap, because a
// hello must list all attempts, and the old stream could bring another. Attempts run with ctx.
func (r *Runner) newAttachClient(ctx context.Context) *attachClient {
	c := r.config
	return &attachClient{
		Cluster: c.Client, Open: runnerpb.NewRunnerServiceClient(c.Client.Conn()).Session, WelcomeTimeout: welcomeTimeout,
		Ping: &runnerpb.Up{Kind: &runnerpb.Up_Ping{Ping: true}}, PingInterval: protocol.RunnerPing,
		NewHandler: func(s *attachStream) attach.Handler[runnerpb.Up, runnerpb.Down] {
			return &attachment{runner: r, running: ctx, stream: s, sent: map[attemptKey]*sent{}, renewals: map[uint64]time.Time{}}
		},
		Permanent: permanent,
		OnError:   func(err error) { c.Logger.Warn("lost the connection to the cluster, retrying", "error", err) },
		OnAttach: func(s *attachStream, _ bool) {
			r.once.Do(func() { close(r.attached) })
			c.Logger.Info("connected to the cluster", "runner", r.id, "node", s.Node, "generation", s.Generation)
		},
	}
}

// attachment is the attach.Handler of one stream.
type attachment struct {
	runner  *Runner
	running context.Context // of attempts, which outlive the stream
	stream  *attachStream
	sent    map[attemptKey]*sent // after the welcome, only Send uses it

	mu       sync.Mutex
	renewals map[uint64]time.Time // when each pending renewal was sent
	renewID  uint64
}

// sent tracks what a stream has sent of an attempt.
type sent struct {
	offset uint64
	stages []int // versions of the stages
	finish bool
}

// Hello describes the runner and lists its attempts.
func (s *attachment) Hello() *runnerpb.Up {
	c := s.runner.config
	hello := &runnerpb.Hello{Runner: &runnerpb.Runner{
		Id: s.runner.id, Name: c.Name, Local: c.Local, Host: c.Host, Labels: c.Labels,
		Slots: uint32(c.Slots), Generation: s.stream.Generation, Build: version.Build(), SwarmRole: s.runner.swarm.currentRole(),
	}}
	for _, a := range s.runner.current() {
		hello.Work = append(hello.Work, &runnerpb.Work{Fence: a.key.fence(), OutputBytes: a.buf.Total()})
	}
	return &runnerpb.Up{Kind: &runnerpb.Up_Hello{Hello: hello}}
}

// Welcome notes how much output the node has.
func (s *attachment) Welcome(down *runnerpb.Down) (servers []string, ok bool) {
	welcome := down.GetWelcome()
	if welcome == nil {
		return nil, false
	}
	s.runner.servers.Store(&welcome.ServerAddrs)
	for _, resume := range welcome.GetResume() {
		s.sent[keyOf(resume.GetFence())] = &sent{offset: resume.GetOutputOffset()}
	}
	return welcome.GetServerAddrs(), true
}

// Receive handles a message of the node.
func (s *attachment) Receive(down *runnerpb.Down) {
	switch kind := down.GetKind().(type) {
	case *runnerpb.Down_Assign:
		s.runner.assign(s.running, kind.Assign)
	case *runnerpb.Down_Cancel:
		if a := s.runner.attempt(keyOf(kind.Cancel.GetFence())); a != nil {
			a.stop(errCanceled)
		}
	case *runnerpb.Down_Renewed:
		s.renewed(kind.Renewed)
	case *runnerpb.Down_Finished:
		if kind.Finished.GetError() != "" {
			s.runner.config.Logger.Warn("the cluster did not record the end of a job",
				"job", kind.Finished.GetFence().GetJobId(), "error", kind.Finished.GetError())
		}
		s.runner.forget(keyOf(kind.Finished.GetFence()))
	case *runnerpb.Down_Keep:
		s.runner.serveBackups(s.stream.Sticky, kind.Keep)
	case *runnerpb.Down_ReportDisks:
		s.reportDisks()
	case *runnerpb.Down_Move:
		s.stream.Move(kind.Move.GetServerAddrs())
	}
}

func (s *attachment) renewed(answer *runnerpb.Renewed) {
	s.mu.Lock()
	at, known := s.renewals[answer.GetId()]
	delete(s.renewals, answer.GetId())
	s.mu.Unlock()
	if !known {
		return
	}
	for _, fence := range answer.GetFences() {
		if a := s.runner.attempt(keyOf(fence)); a != nil {
			a.renewed(at)
		}
	}
	for _, fence := range answer.GetRefused() {
		if a := s.runner.attempt(keyOf(fence)); a != nil {
			a.stop(errStale)
		}
	}
}

// Send sends renewals, updates, and the goodbye when the runner stops.
func (s *attachment) Send(ctx context.Context) error {
	renew := time.NewTimer(0)
	defer renew.Stop()
	renewed := map[attemptKey]bool{} // attempts that this stream has renewed at least once
	for {
		more, err := s.flush()
		if err != nil {
			return err
		}
		if s.unrenewed(renewed) {
			renew.Reset(0)
		}
		if more {
			s.runner.signal() // not in a loop here: a flood of output must not delay renewals
		}
		select {
		case <-ctx.Done():
			return nil
		case <-s.runner.leaving:
			return s.stream.Goodbye(&runnerpb.Up{Kind: &runnerpb.Up_Goodbye{Goodbye: &runnerpb.Goodbye{}}})
		case <-s.runner.wake:
		case <-s.runner.swarm.roleChanged():
			s.stream.Reopen()
		case <-renew.C:
			interval, err := s.renew(renewed)
			if err != nil {
				return err
			}
			renew.Reset(interval)
		}
	}
}

// unrenewed reports whether there is an attempt that this stream has not renewed.
func (s *attachment) unrenewed(renewed map[attemptKey]bool) bool {
	for _, a := range s.runner.current() {
		if !renewed[a.key] {
			return true
		}
	}
	return false
}

// renew renews all leases and returns the time until the next renewal.
func (s *attachment) renew(renewed map[attemptKey]bool) (time.Duration, error) {
	interval := renewDefault
	request := &runnerpb.Renew{}
	clear(renewed)
	for _, a := range s.runner.current() {
		request.Fences = append(request.Fences, a.key.fence())
		interval = min(interval, a.renewInterval())
		renewed[a.key] = true
	}
	for key := range s.sent {
		if !renewed[key] {
			delete(s.sent, key)
		}
	}
	if len(request.Fences) == 0 {
		return interval, nil
	}
	s.mu.Lock()
	s.renewID++
	request.Id = s.renewID
	s.renewals[request.Id] = time.Now()
	delete(s.renewals, request.Id-maxRenewals)
	s.mu.Unlock()
	return interval, s.stream.Send(&runnerpb.Up{Kind: &runnerpb.Up_Renew{Renew: request}})
}

// flush sends new stages, output and results. It sends at most one chunk of output per
// attempt; more means that there may be another.
func (s *attachment) flush() (more bool, err error) {
	for _, a := range s.runner.current() {
		again, err := s.flushAttempt(a)
		if err != nil {
			return false, err
		}
		more = more || again
	}
	return more, nil
}

func (s *attachment) flushAttempt(a *attempt) (more bool, err error) {
	done := s.sent[a.key]
	if done == nil {
		done = &sent{}
		s.sent[a.key] = done
	}
	stages, finish := a.progress()
	for i, stage := range stages {
		if i == len(done.stages) {
			done.stages = append(done.stages, 0)
		}
		if done.stages[i] == stage.version {
			continue
		}
		if err := s.stream.Send(&runnerpb.Up{Kind: &runnerpb.Up_Stage{
			Stage: &runnerpb.Stage{Fence: a.key.fence(), Stage: stage.Stage},
		}}); err != nil {
			return false, err
		}
		done.stages[i] = stage.version
	}
	if data, at, _, _ := a.buf.ReadFrom(done.offset, outputChunk); len(data) > 0 {
		done.offset = at + uint64(len(data))
		return true, s.stream.Send(&runnerpb.Up{Kind: &runnerpb.Up_Output{
			Output: &runnerpb.Output{Fence: a.key.fence(), Offset: at, Data: data},
		}})
	}
	if finish == nil || done.finish {
		return false, nil
	}
	done.finish = true
	return false, s.stream.Send(&runnerpb.Up{Kind: &runnerpb.Up_Finish{Finish: finish}})
}
