package serve

import (
	"context"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"waypoint/api/policypb"
	"waypoint/errs"
	"waypoint/internal/task"
	"waypoint/protocol"
	"waypoint/rpc/audit"
	"waypoint/rpc/call"
	"waypoint/rpc/limit"
	"waypoint/rpc/policy"
	"waypoint/version"
)

// chain holds the interceptors of one server.
type chain struct {
	Config
	policies  *policy.Table
	durations *prometheus.HistogramVec
	watching  *task.WaitGroup // the goroutines that watch tokens
	watches   tokenWatches
	callers   *callers
	calls     *tokenCalls
	limits    limit.Checker
}

// unary intercepts a call with one request and one answer.
func (c *chain) unary(
	ctx context.Context, request any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler,
) (any, error) {
	_ = grpc.SetHeader(ctx, c.timeHeader())
	var answer any
	err := task.Protect(func() error {
		callInfo, cred, err := c.admit(ctx, info.FullMethod)
		defer cred.end()
		if err != nil {
			// The epoch in the trailer tells a refused node whether the cluster was recovered without it.
			_ = grpc.SetTrailer(ctx, c.indexTrailer(&call.Info{}))
			return err
		}
		if err := c.checkMessage(callInfo, request); err != nil {
			return err
		}
		answer, err = handler(call.With(ctx, callInfo), request)
		if err == nil {
			answer = forViewer(callInfo, answer)
		}
		_ = grpc.SetTrailer(ctx, c.indexTrailer(callInfo))
		return err
	})
	if err != nil {
		return nil, c.status(ctx, info.FullMethod, err)
	}
	return answer, nil
}

// stream intercepts a call with streams. A caller with a token is cut off when the
// token stops being valid.
func (c *chain) stream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	_ = ss.SetHeader(c.timeHeader())
	wrapped := &serverStream{ServerStream: ss, chain: c, method: info.FullMethod}
	err := task.Protect(func() error {
		callInfo, cred, err := c.admit(ss.Context(), info.FullMethod)
		defer cred.end()
		if err != nil {
			return err
		}
		_ = ss.SetHeader(c.indexTrailer(callInfo))
		finish := wrapped.begin(callInfo)
		defer finish()
		err = c.whileValid(wrapped, cred, func() error { return handler(srv, wrapped) })
		ss.SetTrailer(c.indexTrailer(callInfo))
		return err
	})
	var answer error
	if err != nil {
		answer = c.status(ss.Context(), info.FullMethod, err)
	}
	if ended := wrapped.ended(); ended != nil {
		return ended // The caller has received this status already.
	}
	return answer
}

// admit runs all checks that come before a call's handler. The interceptor must call end on the returned
// credential, even after an error.
func (c *chain) admit(ctx context.Context, method string) (*call.Info, *credential, error) {
	rule := c.policies.Lookup(method)
	if rule == nil {
		return nil, nil, errs.New(errs.Unimplemented,
			"this node (release %s) does not know the method %s: upgrade the server, or use a client of its release",
			version.Release, method)
	}
	headers, _ := metadata.FromIncomingContext(ctx)
	info := &call.Info{Method: method}
	if err := c.checkProtocol(info, rule.GetProtocol(), headers); err != nil {
		// The caller is recorded although it is refused, because an upgrade of the servers may admit it.
		c.callers.note(c.validToken(headers), headers)
		return nil, nil, err
	}
	cred, err := c.identify(ctx, info, rule, headers)
	audit.Identify(ctx, info)
	if err != nil {
		return nil, cred, err
	}
	if err := c.takeRequestID(info, headers); err != nil {
		return nil, cred, err
	}
	return info, cred, c.catchUp(ctx, info, rule.GetProtocol(), headers)
}

// first returns the value of a header that is sent at most once.
func first(headers metadata.MD, name string) string {
	if values := headers.Get(name); len(values) > 0 {
		return values[0]
	}
	return ""
}

func (c *chain) timeHeader() metadata.MD {
	return metadata.Pairs(protocol.HeaderTime, strconv.FormatInt(c.requestTime().UnixMilli(), 10))
}

// requestTime returns the time to put into a new request id. The state machine measures the age of
// an id by the time of log entries, so this time is never before that of the last entry.
func (c *chain) requestTime() time.Time {
	now := c.Now()
	if last := c.Store.Meta().Time; last.After(now) {
		return last
	}
	return now
}

// indexTrailer returns the state index of the answer: that of the local state,
// or of the call's newest write if this node has not applied it yet.
func (c *chain) indexTrailer(info *call.Info) metadata.MD {
	epoch, index := c.Store.Index()
	return metadata.Pairs(protocol.HeaderIndex, protocol.EncodeIndex(epoch, max(index, info.Observed())))
}

// unreadable returns KIND_INVALID for a message that gRPC cannot decode. gRPC
// reports an internal error, which would blame the server.
func unreadable(method string, err error) error {
	if status.Code(err) != codes.Internal {
		return err
	}
	return errs.New(errs.Invalid, "a message to %s cannot be read: check the client and its release: %w", method, err)
}

// protocolName returns the name that a protocol has in the ranges of versions, or "" if p names no protocol.
func protocolName(p policypb.Protocol) string {
	switch p {
	case policypb.Protocol_PROTOCOL_API:
		return protocol.API
	case policypb.Protocol_PROTOCOL_ENTRYPOINT:
		return protocol.Entrypoint
	case policypb.Protocol_PROTOCOL_NODE:
		return protocol.Node
	}
	return ""
}
