package client

import (
	"cmp"
	"context"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc/metadata"

	"waypoint/internal/ids"
	"waypoint/protocol"
)

// observed is what this client knows from replies: the newest state that it has seen, and
// the servers' time.
type observed struct {
	mu    sync.Mutex
	epoch string
	index uint64
	time  time.Time // the servers' time in the last reply
	at    time.Time // the local time of that reply; its monotonic reading is immune to changes of the clock
}

// learn reads the header or trailer of a reply, which the server made between sent and received.
func (o *observed) learn(md metadata.MD, sent, received time.Time) {
	if v := md.Get(protocol.HeaderIndex); len(v) > 0 {
		if epoch, index, err := protocol.DecodeIndex(v[0]); err == nil {
			o.advance(epoch, index)
		}
	}
	if v := md.Get(protocol.HeaderTime); len(v) > 0 {
		if ms, err := strconv.ParseInt(v[0], 10, 64); err == nil {
			between := sent.Add(received.Sub(sent) / 2)
			o.mu.Lock()
			o.time = time.UnixMilli(ms)
			o.at = between
			o.mu.Unlock()
		}
	}
}

// advance keeps the highest index of the newest epoch. Epochs are ULIDs, so the newer one
// is the greater string.
func (o *observed) advance(epoch string, index uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case epoch > o.epoch:
		o.epoch = epoch
		o.index = index
	case epoch == o.epoch && index > o.index:
		o.index = index
	}
}

// header returns the session index as a header; empty before the first reply.
func (o *observed) header() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.epoch == "" && o.index == 0 {
		return ""
	}
	return protocol.EncodeIndex(o.epoch, o.index)
}

// now returns the servers' time, or ours if theirs is not known.
func (o *observed) now() time.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.at.IsZero() {
		return time.Now()
	}
	return o.time.Add(time.Since(o.at))
}

// outgoing adds the headers that every call has.
func (c *Client) outgoing(ctx context.Context, requestID string) context.Context {
	kv := []string{protocol.HeaderRanges, c.ranges}
	if token := cmp.Or(TokenOf(ctx), c.cfg.Token); token != "" {
		kv = append(kv, protocol.HeaderAuthorization, "Bearer "+token)
	}
	if requestID != "" {
		kv = append(kv, protocol.HeaderRequestID, requestID)
	}
	if index := c.observed.header(); index != "" {
		kv = append(kv, protocol.HeaderIndex, index)
	}
	if stale, _ := ctx.Value(staleKey{}).(bool); stale {
		kv = append(kv, protocol.HeaderStale, "true")
	}
	return metadata.AppendToOutgoingContext(ctx, kv...)
}

// requestID returns the id that the caller chose, or a new id with the servers' time.
func (c *Client) requestID(ctx context.Context) (id string, chosenByCaller bool) {
	if id, ok := ctx.Value(requestIDKey{}).(string); ok && id != "" {
		return id, true
	}
	return ids.At(c.observed.now()), false
}
