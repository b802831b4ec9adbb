package audit

import (
	"context"
	"crypto/subtle"
	"encoding/json"
	"maps"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"

	"waypoint/api/policypb"
	"waypoint/errs"
	"waypoint/protocol"
	"waypoint/rpc/call"
)

// The outcomes of calls that have not failed.
const (
	started = "started" // a stream that goes on
	ok      = "ok"
)

// line is one line of the audit log.
type line struct {
	Time      time.Time      `json:"time"` // the cluster's time, when the line was made
	Node      string         `json:"node"` // name of the server that took the call
	Method    string         `json:"method"`
	Caller    caller         `json:"caller"`
	RequestID string         `json:"request_id,omitempty"` // the same if a client tries again
	Object    map[string]any `json:"object,omitempty"`
	Outcome   string         `json:"outcome"`
	Duration  float64        `json:"duration_ms"`
}

type caller struct {
	Kind    string `json:"kind"`
	Subject string `json:"subject,omitempty"`
	TokenID string `json:"token_id,omitempty"`
	Address string `json:"address"`
}

// entry is what is known of a call.
type entry struct {
	recorder *Recorder
	method   string
	address  string
	begun    time.Time
	stream   bool

	mu      sync.Mutex // needed because a stream's messages can still arrive after its handler has returned
	info    *call.Info // nil until the caller is known
	objects []*object  // nil until the request is known
}

func (r *Recorder) begin(ctx context.Context, method string, stream bool) *entry {
	return &entry{recorder: r, method: method, address: Address(ctx, r.cfg.UIKey), begun: time.Now(), stream: stream}
}

// Address returns the host and port of a caller. For a call of the web UI that has uiKey, it returns the
// address of the browser.
func Address(ctx context.Context, uiKey string) string {
	for _, header := range metadata.ValueFromIncomingContext(ctx, protocol.HeaderBrowser) {
		secret, address, _ := strings.Cut(header, " ")
		if uiKey != "" && subtle.ConstantTimeCompare([]byte(secret), []byte(uiKey)) == 1 {
			return address
		}
	}
	if from, ok := peer.FromContext(ctx); ok {
		return from.Addr.String()
	}
	return ""
}

func (e *entry) identify(info *call.Info) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.info = info
}

// request notes what the caller's first message is about. It reports whether message was the first.
func (e *entry) request(message any) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	m, ok := message.(proto.Message)
	if e.objects != nil || !ok {
		return false
	}
	e.objects = objects(m.ProtoReflect())
	return true
}

// answer adds what only the server knows, such as the app of a deployment.
func (e *entry) answer(message any) {
	if m, ok := message.(proto.Message); ok {
		for _, o := range e.objects {
			o.add(m.ProtoReflect(), true)
		}
	}
}

// end records the result of a call.
func (e *entry) end(err error) {
	if err != nil {
		e.add(word(errs.KindOf(err)))
		return
	}
	e.add(ok)
}

// add writes a line for each object.
func (e *entry) add(outcome string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.info == nil || !e.matters(outcome) {
		return
	}
	l := line{
		Time:      e.recorder.cfg.Now().UTC().Truncate(time.Millisecond),
		Node:      e.recorder.cfg.NodeName,
		Method:    strings.TrimPrefix(e.method, "/"),
		RequestID: e.info.RequestID,
		Outcome:   outcome,
		Caller: caller{
			Kind:    word(e.info.Caller),
			Subject: e.info.Subject,
			TokenID: e.info.TokenID,
			Address: e.address,
		},
		Duration: float64(time.Since(e.begun).Microseconds()) / 1000,
	}
	list := e.objects
	if len(list) == 0 {
		list = []*object{{fields: map[string]any{}}}
	}
	for _, o := range list {
		maps.Copy(o.fields, e.info.Notes())
		l.Object = o.fields
		if text, err := json.Marshal(l); err == nil { // Marshal cannot fail for these types.
			e.recorder.cfg.Add(text)
		}
	}
}

// matters reports whether a call is recorded, given who makes it.
func (e *entry) matters(outcome string) bool {
	switch e.info.Caller {
	case policypb.Caller_CALLER_UNSPECIFIED:
		return false // The credentials are invalid.
	case policypb.Caller_CALLER_ANONYMOUS:
		// Strangers must not be able to fill the log with failures. Services add notes only for callers whom they know.
		return outcome == ok || e.info.Notes() != nil
	case policypb.Caller_CALLER_NODE:
		// A node's streams are relayed for a caller that is recorded already.
		// Its other calls come from a person on its host.
		return !e.stream
	}
	return true
}
