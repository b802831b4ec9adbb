// Package audit records who has changed what, who has read secrets, and who has run commands in
// instances: a line of JSON for each object that a call is about. docs/operations/access.md describes the
// lines. The package must not know services, and never records the value of a secret.
package audit

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"waypoint/api/policypb"
	"waypoint/rpc/call"
	"waypoint/rpc/policy"
)

// Config configures a Recorder.
type Config struct {
	Add      func(line []byte) // takes a line without its newline; if Add is nil, nothing is recorded
	Policies *policy.Table
	NodeName string           // the name of this node
	UIKey    string           // identifies calls that this node's web UI makes for browsers
	Now      func() time.Time // the cluster's time
}

// Recorder has the interceptors that record calls. They must come before the interceptors that
// authenticate callers, so that the records have the final result.
type Recorder struct{ cfg Config }

// New returns a Recorder.
func New(cfg Config) *Recorder { return &Recorder{cfg: cfg} }

// recorded reports whether calls of the method are recorded, which they are if they change something or
// return secrets. Calls between servers are not recorded, unless anonymous callers may make them too.
func (r *Recorder) recorded(method string) bool {
	rule := r.cfg.Policies.Lookup(method)
	if r.cfg.Add == nil || rule == nil {
		return false
	}
	sensitive := !rule.GetReadOnly() || rule.GetReadsSecrets()
	betweenServers := rule.GetProtocol() == policypb.Protocol_PROTOCOL_NODE && !policy.Open(rule)
	return sensitive && !betweenServers
}

// Unary records a call with one request and one answer when it has ended.
func (r *Recorder) Unary(
	ctx context.Context, request any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler,
) (any, error) {
	if !r.recorded(info.FullMethod) {
		return handler(ctx, request)
	}
	e := r.begin(ctx, info.FullMethod, false)
	answer, err := handler(context.WithValue(ctx, key{}, e), request)
	e.request(request)
	if err == nil {
		e.answer(answer)
	}
	e.end(err)
	return answer, err
}

// Stream records a call with streams when its first message has come, and when it has ended.
func (r *Recorder) Stream(
	srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler,
) error {
	if !r.recorded(info.FullMethod) {
		return handler(srv, ss)
	}
	e := r.begin(ss.Context(), info.FullMethod, true)
	ctx := context.WithValue(ss.Context(), key{}, e)
	err := handler(srv, &stream{ServerStream: ss, ctx: ctx, entry: e})
	e.end(err)
	return err
}

// stream notes the first message of a call.
type stream struct {
	grpc.ServerStream
	ctx   context.Context
	entry *entry
}

func (s *stream) Context() context.Context { return s.ctx }

func (s *stream) RecvMsg(message any) error {
	err := s.ServerStream.RecvMsg(message)
	if err == nil && s.entry.request(message) {
		s.entry.add(started)
	}
	return err
}

type key struct{}

// Identify tells the record of a call who the caller is. The interceptor that authenticates
// callers calls it, also before it refuses one.
func Identify(ctx context.Context, info *call.Info) {
	if e, ok := ctx.Value(key{}).(*entry); ok {
		e.identify(info)
	}
}
