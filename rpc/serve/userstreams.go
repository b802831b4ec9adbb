package serve

import (
	"slices"
	"time"

	"waypoint/api/execpb"
	"waypoint/api/policypb"
	"waypoint/api/runnerpb"
	"waypoint/errs"
)

// minMoveAge is how old a stream must be to be moved. A younger stream may not have begun
// its work yet, and its client would not resume it.
const minMoveAge = 5 * time.Second

// UserStream is an open stream of a user, such as an exec session or a log reader.
// The streams of runners do not count.
type UserStream struct {
	User   string // the token's subject
	Method string
	Opened time.Time
}

// UserStreams returns the open streams of users, the oldest first.
func (s *Server) UserStreams() []UserStream {
	now := time.Now()
	clusterNow := s.chain.Now()
	var list []UserStream
	for _, ss := range s.chain.userStreams() {
		list = append(list, UserStream{
			User:   ss.info.Subject,
			Method: ss.method,
			Opened: clusterNow.Add(-now.Sub(ss.opened)),
		})
	}
	slices.SortFunc(list, func(a, b UserStream) int { return a.Opened.Compare(b.Opened) })
	return list
}

// MoveUsers ends the streams of users that were opened before the given time of the
// local clock, so that they continue through another node. A client that reaches no other
// node opens a new stream here, which is left alone.
func (s *Server) MoveUsers(before time.Time) {
	for _, ss := range s.chain.userStreams() {
		if ss.method == execpb.Exec_Forward_FullMethodName {
			continue // A forwarded connection cannot be resumed, so it stays until the node stops.
		}
		if ss.opened.Before(before) && time.Since(ss.opened) >= minMoveAge {
			ss.end(errs.New(errs.Unavailable, "node %s is drained or cut off: use another one", s.chain.NodeName))
		}
	}
}

// userStreams returns the open streams of users. Runners, also those with a user's token, are
// asked to move in their own protocol.
func (c *chain) userStreams() []*serverStream {
	c.watches.mu.Lock()
	defer c.watches.mu.Unlock()
	var list []*serverStream
	for _, watch := range c.watches.byToken {
		for ss := range watch.streams {
			isRunner := ss.method == runnerpb.RunnerService_Session_FullMethodName
			if ss.info.Caller == policypb.Caller_CALLER_USER && !isRunner {
				list = append(list, ss)
			}
		}
	}
	return list
}
