package lock

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"time"

	"waypoint/api/lockpb"
	"waypoint/fsm/state"
	"waypoint/internal/task"
)

// sendLimit is how long the client of a watch may take to read a message.
const sendLimit = 10 * time.Second

// watch streams the changes of keys. It ends the answer when it cancels the watch: Patroni 3 does not know
// "canceled", but reads all keys again after any end.
func (s *Server) watch(ctx context.Context, w http.ResponseWriter, from caller, req *lockpb.WatchRequest) error {
	create := req.GetCreateRequest()
	if err := checkKey(create.GetKey(), create.GetRangeEnd(), nil); err != nil {
		return err
	}
	tx, err := s.current(ctx, from)
	if err != nil {
		return err
	}
	position := &watchPosition{create: create, next: create.GetStartRevision()}
	if position.next <= 0 {
		position.next = tx.LockRevision(from.namespace) + 1
	}
	w.Header().Set("Content-Type", "application/json")
	if send(w, &lockpb.WatchResponse{Header: header(tx, from), Created: true}) != nil {
		return nil
	}
	for {
		changes := state.NewWatchSet()
		changes.Also(s.watchesEnd)
		tx := s.cfg.Store.Read().Watch(changes)
		message := position.advance(tx, from.namespace)
		if !valid(tx.Token(from.tokenID), s.cfg.Now()) || task.IsClosed(s.watchesEnd) {
			message = &lockpb.WatchResponse{Canceled: true}
		}
		// The answer has begun, so an error cannot be sent any more.
		if message != nil && send(w, message) != nil {
			return nil
		}
		if message.GetCanceled() || changes.Wait(ctx) != nil {
			return nil
		}
	}
}

func send(w http.ResponseWriter, message *lockpb.WatchResponse) error {
	conn := http.NewResponseController(w)
	if err := conn.SetWriteDeadline(time.Now().Add(sendLimit)); err != nil {
		return err
	}
	if err := json.NewEncoder(w).Encode(streamed(message)); err != nil {
		return err
	}
	return conn.Flush()
}

// watchPosition is how far a watch has come.
type watchPosition struct {
	create *lockpb.WatchRequest_Create
	next   int64 // the first revision that was not sent
}

// advance returns the message with what has happened since the last message, or nil.
func (p *watchPosition) advance(tx *state.Tx, namespace string) *lockpb.WatchResponse {
	revision := tx.LockRevision(namespace)
	changes := tx.LockChanges(namespace)
	message := &lockpb.WatchResponse{Header: &lockpb.Header{Revision: revision}}
	const firstChange = 2
	switch {
	case p.next > revision+1: // the client has read that revision before the cluster was restored
		message.Canceled = true
		return message
	case len(changes) > 0 && changes[0].GetRevision() > max(p.next, firstChange):
		// The state no longer has all changes that the client asks for.
		message.Canceled = true
		message.CompactRevision = changes[0].GetRevision()
		return message
	}
	for _, change := range changes {
		for _, event := range change.GetEvents() {
			if change.GetRevision() >= p.next && p.wants(event) {
				message.Events = append(message.Events, event)
			}
		}
	}
	p.next = revision + 1
	if len(message.Events) == 0 {
		return nil
	}
	return message
}

func (p *watchPosition) wants(event *lockpb.Event) bool {
	filter := lockpb.WatchRequest_Create_NOPUT
	if event.GetType() == lockpb.Event_DELETE {
		filter = lockpb.WatchRequest_Create_NODELETE
	}
	return lockpb.InRange(p.create, event.GetKv().GetKey()) && !slices.Contains(p.create.GetFilters(), filter)
}
