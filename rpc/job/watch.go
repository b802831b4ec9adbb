package job

import (
	"context"
	"time"

	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/proto"

	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/policypb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/headtail"
	"waypoint/internal/task"
	"waypoint/rpc/call"
)

const (
	barrierWait = 2 * time.Second // how long to wait for the read barrier before a watch uses the local state
	outputChunk = 31 << 10
	maxOutput   = 2 << 20 // bytes of a stored output that are unpacked
)

// Watch sends a job whenever it changes and its output as it comes, from its
// runner wherever that is attached. It ends after a job that has ended.
func (s *Service) Watch(req *jobpb.WatchRequest, stream jobpb.JobService_WatchServer) error {
	tx, err := s.view(stream.Context(), req.GetId())
	if err != nil {
		return err
	}
	if tx.Job(req.GetId()) == nil {
		return noJob(req.GetId())
	}
	w := &watcher{
		service: s,
		stream:  stream,
		id:      req.GetId(),
		attempt: req.GetAttempt(),
		offset:  req.GetOutputOffset(),
		views:   make(chan view),
		chunks:  make(chan chunk),
	}
	scope := call.From(stream.Context()).Scope
	if scope.Check(policypb.Right_RIGHT_READ_SECRETS, state.ObjectOf(tx.Job(w.id))) != nil {
		w.filter = &tokenFilter{from: w.offset}
		w.offset = w.filter.start()
	}
	group := task.NewGroup(stream.Context())
	group.Go("", w.follow)
	group.Go("", func(ctx context.Context) error {
		defer group.Stop()
		return w.run(ctx)
	})
	return group.Wait()
}

// view returns a consistent view of the state, or without a quorum the local
// one if it has the job.
func (s *Service) view(ctx context.Context, id string) (*state.Tx, error) {
	bounded, cancel := context.WithTimeout(ctx, barrierWait)
	defer cancel()
	tx, err := s.cfg.State.Read(bounded)
	if err == nil || ctx.Err() != nil {
		return tx, err
	}
	tx = s.cfg.State.ReadLocal(ctx)
	if tx.Job(id) == nil {
		return nil, err
	}
	return tx, nil
}

// watcher serves one call of Watch.
type watcher struct {
	service *Service
	stream  jobpb.JobService_WatchServer
	id      string
	attempt uint32       // the attempt whose output is shown
	offset  uint64       // how much of that output has been sent
	filter  *tokenFilter // nil if the caller may read tokens
	reading location
	stop    func() // stops reading and waits; nil if nothing is read
	views   chan view
	chunks  chan chunk
}

// view is the job and the location of its output.
type view struct {
	job    *jobpb.Job
	stored *jobpb.Output
	node   string // the home node of the job's runner
}

// location is where an attempt's output is. The zero location is nowhere.
type location struct {
	node    string
	attempt uint32
}

// chunk is output of an attempt.
type chunk struct {
	attempt uint32
	offset  uint64
	data    []byte
}

// follow sends a view to run for each change of the job until it has ended.
func (w *watcher) follow(ctx context.Context) error {
	var last view
	for {
		ws := state.NewWatchSet()
		tx := w.service.cfg.State.ReadLocal(ctx).Watch(ws)
		job := tx.Job(w.id)
		if job == nil {
			return errs.New(errs.NotFound, "job %s has been pruned", w.id)
		}
		now := view{job: w.service.explained(tx, job), stored: tx.JobOutput(w.id)}
		if job.GetState() == jobpb.State_STATE_RUNNING {
			now.node = tx.Runner(job.GetRunnerId()).GetNodeId()
		}
		if last.job == nil || last.node != now.node || !proto.Equal(last.job, now.job) {
			select {
			case w.views <- now:
			case <-ctx.Done():
				return ctx.Err()
			}
			last = now
		}
		if state.JobEnded(job) {
			return nil
		}
		if err := ws.Wait(ctx); err != nil {
			return err
		}
	}
}

// run sends what follow and the output reader deliver.
func (w *watcher) run(ctx context.Context) error {
	defer func() { w.read(ctx, location{}) }()
	beat := time.NewTicker(w.service.cfg.Heartbeat)
	defer beat.Stop()
	for {
		var err error
		select {
		case v := <-w.views:
			var ended bool
			if ended, err = w.show(ctx, v); ended {
				return err
			}
		case c := <-w.chunks:
			err = w.output(c)
		case <-beat.C:
			err = w.stream.Send(&jobpb.WatchResponse{Heartbeat: true})
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if err != nil {
			return err
		}
	}
}

// show sends a job. If the job has ended, show first sends the rest of its output.
func (w *watcher) show(ctx context.Context, v view) (ended bool, err error) {
	if at := v.job.GetAttempt(); at != w.attempt {
		w.attempt = at
		w.offset = 0
		if w.filter != nil {
			w.filter = &tokenFilter{}
		}
	}
	if state.JobEnded(v.job) {
		w.read(ctx, location{})
		if err := w.outputStored(v); err != nil {
			return true, err
		}
		return true, w.stream.Send(&jobpb.WatchResponse{Job: v.job, Attempt: w.attempt})
	}
	want := location{}
	if v.node != "" {
		want = location{node: v.node, attempt: w.attempt}
	}
	w.read(ctx, want)
	return false, w.stream.Send(&jobpb.WatchResponse{Job: v.job, Attempt: w.attempt})
}

// output sends the new part of a chunk.
func (w *watcher) output(c chunk) error {
	end := c.offset + uint64(len(c.data))
	if c.attempt != w.attempt || end <= w.offset {
		return nil
	}
	if c.offset < w.offset {
		c.data = c.data[w.offset-c.offset:]
		c.offset = w.offset
	}
	if w.filter != nil {
		c = w.filter.pass(c, c.offset > w.offset)
	}
	w.offset = end
	if len(c.data) == 0 {
		return nil
	}
	return w.stream.Send(&jobpb.WatchResponse{Output: c.data, OutputOffset: c.offset, Attempt: c.attempt})
}

// outputStored sends the rest of a stored output.
func (w *watcher) outputStored(v view) error {
	if v.stored == nil {
		return nil
	}
	unpack, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxOutput))
	if err != nil {
		return errs.New(errs.Internal, "unpack the output of job %s: %w", w.id, err)
	}
	defer unpack.Close()
	text, err := unpack.DecodeAll(v.stored.GetZstd(), nil)
	if err != nil {
		return errs.New(errs.Internal, "unpack the output of job %s: %w", w.id, err)
	}
	if w.filter == nil {
		text, err = w.service.withTokens(text, v.stored)
		if err != nil {
			return err
		}
	}
	for _, part := range headtail.Split(text, v.job.GetOutputBytes(), v.job.GetOutputTruncated()) {
		for len(part.Data) > 0 {
			n := min(len(part.Data), outputChunk)
			if err := w.output(chunk{w.attempt, part.Offset, part.Data[:n]}); err != nil {
				return err
			}
			part.Data = part.Data[n:]
			part.Offset += uint64(n)
		}
	}
	return nil
}

// read starts reading from want instead of the current location.
func (w *watcher) read(ctx context.Context, want location) {
	if want == w.reading {
		return
	}
	if w.stop != nil {
		w.stop()
		w.stop = nil
	}
	w.reading = want
	if want == (location{}) {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	r := reader{
		service: w.service,
		node:    want.node,
		offset:  w.offset,
		chunks:  w.chunks,
		fence:   &deploymentpb.Fence{JobId: w.id, Attempt: want.attempt},
	}
	var reading task.WaitGroup
	reading.Go(func() { r.run(ctx) })
	w.stop = func() {
		cancel()
		reading.Wait()
	}
}
