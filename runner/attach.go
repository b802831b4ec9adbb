package runner

import (
	"context"
	"sync"
	"time"

	"waypoint/api/runnerpb"
	"waypoint/client/attach"
	"waypoint/protocol"
	"waypoint/runner/job"
	"waypoint/version"
)

const (
	outputChunk    = 31 << 10 // how many bytes of output one message has at most
	welcomeTimeout = 10 * time.Second
	maxRenewals    = 32 // how many unanswered renewals a stream remembers
)

type (
	attachClient = attach.Client[runnerpb.Up, runnerpb.Down]
	attachStream = attach.Stream[runnerpb.Up, runnerpb.Down]
)

// newAttachClient returns the client for the runner's streams. Attempts run with ctx. A new stream is opened only after
// the old stream has ended, because its hello must list all attempts, and the old stream could bring another attempt.
func (r *Runner) newAttachClient(ctx context.Context) *attachClient {
	c := r.config
	return &attachClient{
		Cluster:        c.Client,
		Open:           runnerpb.NewRunnerServiceClient(c.Client.Conn()).Session,
		WelcomeTimeout: welcomeTimeout,
		Ping:           &runnerpb.Up{Kind: &runnerpb.Up_Ping{Ping: true}},
		PingInterval:   protocol.RunnerPing,
		NewHandler: func(s *attachStream) attach.Handler[runnerpb.Up, runnerpb.Down] {
			return &attachment{
				runner:   r,
				running:  ctx,
				stream:   s,
				sent:     map[attemptKey]*sentState{},
				renewals: map[uint64]time.Time{},
			}
		},
		Permanent: isPermanent,
		OnError:   func(err error) { c.Logger.Warn("lost the connection to the cluster, retrying", "error", err) },
		OnAttach: func(s *attachStream, _ bool) {
			r.attachOnce.Do(func() { close(r.attached) })
			if r.registry != nil {
				r.registry.UseNode(s.Node)
			}
			c.Logger.Info("connected to the cluster", "runner", r.id, "node", s.Node, "generation", s.Generation)
		},
	}
}

// attachment is the attach.Handler of one stream.
type attachment struct {
	runner  *Runner
	running context.Context // the context of attempts, which outlive the stream
	stream  *attachStream
	sent    map[attemptKey]*sentState // needs no lock, because only Send uses it after the welcome

	mu       sync.Mutex
	renewals map[uint64]time.Time // when each unanswered renewal was sent, by its ID
	renewID  uint64               // the ID of the last renewal
}

// sentState is what a stream has sent of an attempt.
type sentState struct {
	offset uint64 // the position in the attempt's output up to which the node has it
	stages []int  // for each stage, the version that was sent last
	finish bool   // the attempt's result has been sent
}

// Hello describes the runner and lists its attempts.
func (s *attachment) Hello() *runnerpb.Up {
	c := s.runner.config
	hello := &runnerpb.Hello{Runner: &runnerpb.Runner{
		Id:         s.runner.id,
		Name:       c.Name,
		Local:      c.Local,
		Host:       c.Host,
		Labels:     c.Labels,
		Slots:      uint32(c.Slots),
		Generation: s.stream.Generation,
		Build:      version.Build(),
		SwarmRole:  s.runner.swarm.currentRole(),
		Services:   s.runner.standby.Report(),
	}}
	for _, a := range s.runner.currentAttempts() {
		hello.Work = append(hello.Work, &runnerpb.Work{Fence: a.key.fence(), OutputBytes: a.log.Buffer().Total()})
	}
	return &runnerpb.Up{Kind: &runnerpb.Up_Hello{Hello: hello}}
}

// Welcome notes the servers' addresses, and how much of each attempt's output the node has already.
func (s *attachment) Welcome(down *runnerpb.Down) (servers []string, ok bool) {
	welcome := down.GetWelcome()
	if welcome == nil {
		return nil, false
	}
	s.runner.servers.Store(&welcome.ServerAddrs)
	for _, resume := range welcome.GetResume() {
		s.sent[keyOf(resume.GetFence())] = &sentState{offset: resume.GetOutputOffset()}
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
			a.stop(job.ErrCanceled)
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
		if kind.Keep.GetFence() == nil {
			s.runner.serveBackups(s.stream.Sticky, kind.Keep)
		} else if a := s.runner.attempt(keyOf(kind.Keep.GetFence())); a != nil {
			passTicket(s.stream.Sticky, a, kind.Keep)
		}
	case *runnerpb.Down_ReportDisks:
		s.reportDisks()
	case *runnerpb.Down_Look:
		s.answerLook(kind.Look)
	case *runnerpb.Down_Move:
		s.stream.Move(kind.Move.GetServerAddrs())
	}
}

// renewed handles the answer to a renewal: it extends the leases that the cluster has renewed, and stops the attempts
// whose renewal it has refused.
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
	renewed := map[attemptKey]bool{} // the attempts that this stream has renewed at least once
	for {
		more, err := s.flush()
		if err != nil {
			return err
		}
		if s.hasUnrenewed(renewed) {
			renew.Reset(0)
		}
		if more {
			// The rest is sent in the next round, because a flood of output must not delay renewals.
			s.runner.signal()
		}
		select {
		case <-ctx.Done():
			return nil
		case <-s.runner.leaving:
			return s.stream.Goodbye(&runnerpb.Up{Kind: &runnerpb.Up_Goodbye{Goodbye: &runnerpb.Goodbye{}}})
		case <-s.runner.wake:
		case <-s.runner.swarm.helloChanged():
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

// hasUnrenewed reports whether there is an attempt that this stream has not renewed.
func (s *attachment) hasUnrenewed(renewed map[attemptKey]bool) bool {
	for _, a := range s.runner.attemptsToRenew() {
		if !renewed[a.key] {
			return true
		}
	}
	return false
}

// renew renews all leases and returns the time until the next renewal.
func (s *attachment) renew(renewed map[attemptKey]bool) (time.Duration, error) {
	interval := protocol.JobRenewal
	request := &runnerpb.Renew{}
	clear(renewed)
	for _, a := range s.runner.attemptsToRenew() {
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

// flush sends new stages, output and results. It sends at most one chunk of output for each attempt, and reports
// whether more output may be waiting.
func (s *attachment) flush() (more bool, err error) {
	for _, a := range s.runner.currentAttempts() {
		again, err := s.flushAttempt(a)
		if err != nil {
			return false, err
		}
		more = more || again
	}
	return more, nil
}

// flushAttempt is flush for one attempt. The result is sent only after all output.
func (s *attachment) flushAttempt(a *attempt) (more bool, err error) {
	sent := s.sent[a.key]
	if sent == nil {
		sent = &sentState{}
		s.sent[a.key] = sent
	}
	stages, finish := a.progress()
	for i, stage := range stages {
		if i == len(sent.stages) {
			sent.stages = append(sent.stages, 0)
		}
		if sent.stages[i] == stage.Version {
			continue
		}
		update := &runnerpb.Stage{Fence: a.key.fence(), Stage: stage.Stage}
		if err := s.stream.Send(&runnerpb.Up{Kind: &runnerpb.Up_Stage{Stage: update}}); err != nil {
			return false, err
		}
		sent.stages[i] = stage.Version
	}
	data, offset, _, _ := a.log.Buffer().ReadFrom(sent.offset, outputChunk)
	if len(data) > 0 {
		sent.offset = offset + uint64(len(data))
		output := &runnerpb.Output{Fence: a.key.fence(), Offset: offset, Data: data}
		return true, s.stream.Send(&runnerpb.Up{Kind: &runnerpb.Up_Output{Output: output}})
	}
	if finish == nil || sent.finish {
		return false, nil
	}
	sent.finish = true
	return false, s.stream.Send(&runnerpb.Up{Kind: &runnerpb.Up_Finish{Finish: finish}})
}
