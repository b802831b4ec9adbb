package exec

import (
	"sync"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/execpb"
	"waypoint/errs"
	"waypoint/internal/shorten"
)

const (
	maxRecords = 2048    // records that may wait for a quorum; further records are dropped
	maxArgv    = 4 << 10 // bytes of a command line
	maxError   = 4 << 10 // bytes of the reason why there is no exit code
)

// record passes a session on to its client, and records its start and end.
type record struct {
	Client
	sessions *Sessions
	session  *execpb.Session
	resumed  bool

	mu      sync.Mutex
	started bool
	refused bool // the cluster has refused the start, so it has no record with this id, or another session's
	end     *commandpb.ExecEnd
}

var _ Client = (*record)(nil)

// newRecord returns the record of a session in an instance. It takes from open
// only what the client cannot forge: a node has filled in the token and the subject.
func newRecord(s *Sessions, client Client, open *execpb.Open, row *deploymentpb.Instance) *record {
	argv, cut := truncateArgv(open.GetArgv())
	return &record{
		Client:   client,
		sessions: s,
		resumed:  open.GetResume() != nil,
		session: &execpb.Session{
			Id:           open.GetSessionId(),
			App:          row.GetApp(),
			DeploymentId: row.GetDeploymentId(),
			InstanceId:   row.GetId(),
			TokenId:      open.GetTokenId(),
			Subject:      open.GetSubject(),
			Argv:         argv,
			ArgvCut:      cut,
			Tty:          open.GetTty(),
			NodeId:       row.GetNodeId(),
			NodeBoot:     row.GetNodeBoot(),
		},
	}
}

// Send passes a message on, and records it if it resumes or ends the session.
func (r *record) Send(out *execpb.Output) error {
	switch kind := out.GetKind().(type) {
	case *execpb.Output_Opened:
		r.start()
	case *execpb.Output_Exit:
		// Only the code is copied, because the instance could have put anything else into the message.
		r.recordEnd(&execpb.Exit{Code: kind.Exit.GetCode()}, "")
	case *execpb.Output_Refused:
		r.recordEnd(nil, kind.Refused.GetMessage())
	}
	return r.Client.Send(out)
}

// lost records that this node does not know how the session ends.
func (r *record) lost(err error) {
	if r != nil && err != nil {
		r.recordEnd(nil, "exit code unknown: "+errs.ToProto(err).GetMessage())
	}
}

// start records that the instance has the command, or has resumed the session. Only the
// first call counts.
func (r *record) start() {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.started {
		return
	}
	r.started = true
	r.session.StartedAt = timestamppb.New(r.sessions.cfg.Node.Now())
	r.sessions.add(r.session.GetId(), &commandpb.Command{Kind: &commandpb.Command_ExecStart{
		ExecStart: &commandpb.ExecStart{Session: r.session, Resumed: r.resumed},
	}}, r.startRecorded)
}

// startRecorded logs a session that the cluster refuses to record, because who ran what
// must be on file somewhere. The end of such a session is not recorded either.
func (r *record) startRecorded(err error) {
	if err == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.session
	r.sessions.cfg.Node.Logger.Warn("the cluster refuses to record an exec session",
		"session", s.GetId(), "instance", s.GetInstanceId(),
		"subject", s.GetSubject(), "token", s.GetTokenId(), "argv", s.GetArgv(), "error", err)
	r.refused = true
	isOwnEnd := func(cmd *commandpb.Command) bool { return r.end != nil && cmd.GetExecEnd() == r.end }
	r.sessions.recorder.Remove(s.GetId(), isOwnEnd)
}

// recordEnd records the end of a session that was started, once.
func (r *record) recordEnd(exit *execpb.Exit, failure string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.started || r.refused || r.end != nil {
		return
	}
	r.end = &commandpb.ExecEnd{
		Id:      r.session.GetId(),
		EndedAt: timestamppb.New(r.sessions.cfg.Node.Now()),
		Exit:    exit,
		Error:   shorten.Prefix(failure, maxError),
	}
	cmd := &commandpb.Command{Kind: &commandpb.Command_ExecEnd{ExecEnd: r.end}}
	r.sessions.add(r.end.GetId(), cmd, func(err error) {
		if err != nil {
			r.sessions.cfg.Node.Logger.Debug("the cluster refuses to record the end of an exec session",
				"session", r.end.GetId(), "error", err)
		}
	})
}

// add records a start or an end, unless too many wait for a quorum.
func (s *Sessions) add(id string, cmd *commandpb.Command, done func(error)) {
	if s.recorder.Len() >= maxRecords {
		s.dropped.Add(1)
		return
	}
	s.recorder.Add(id, cmd, func(err error) {
		if dropped := s.dropped.Swap(0); dropped > 0 {
			s.cfg.Node.Logger.Warn("exec sessions were not recorded: too many waited for a quorum", "dropped", dropped)
		}
		done(err)
	})
}

// truncateArgv returns the part of a command line that is recorded.
func truncateArgv(argv []string) (short []string, cut bool) {
	left := maxArgv
	for _, arg := range argv {
		if len(arg)+1 > left { // The extra byte is for the space between arguments.
			return append(short, shorten.Prefix(arg, left)), true
		}
		left -= len(arg) + 1
		short = append(short, arg)
	}
	return short, false
}
