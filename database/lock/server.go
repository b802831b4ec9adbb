package lock

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/lockpb"
	"waypoint/fsm/state"
	"waypoint/internal/connlimit"
)

// holdLimit is how long a call waits for a leader: longer than Patroni waits for one server, and shorter than
// the HTTPS port allows for an answer.
const holdLimit = 25 * time.Second

// Consensus is this node's way to the leader.
type Consensus interface {
	// Apply applies a command at most once. A refusal by the state machine comes with a result.
	Apply(ctx context.Context, cmd *commandpb.Command) (*commandpb.Result, error)
	// ReadBarrier returns when the state has everything that was acknowledged before the call.
	ReadBarrier(ctx context.Context) error
	// CallLeader calls fn again while it fails for lack of a leader, for at most limit.
	CallLeader(ctx context.Context, limit time.Duration, fn func(context.Context) error) error
}

// Config holds the dependencies of a server.
type Config struct {
	Store     *state.Store
	Consensus Consensus
	// Renew makes one attempt to call Leases.Renew on the leader. The attempt ends when that node stops leading.
	Renew func(ctx context.Context, namespace string, lease int64) (ttl int64, err error)
	// Bars reports whether a key may not get a value now. It may be nil.
	Bars func(tx *state.Tx, namespace string, key, value []byte) bool
	Now  func() time.Time // the cluster's time
	Rate int              // calls a second that a database may make; default: 20
}

// Server answers the calls of Patroni on one node.
type Server struct {
	cfg     Config
	limiter limiter

	endWatches sync.Once
	watchesEnd chan struct{}
}

// New returns a server.
func New(cfg Config) *Server {
	return &Server{
		cfg:        cfg,
		watchesEnd: make(chan struct{}),
		limiter:    limiter{rate: float64(cmp.Or(cfg.Rate, defaultRate)), usage: map[usageID]*usage{}},
	}
}

// Register adds the routes: /version, and those below /v3/.
func (s *Server) Register(routes *http.ServeMux) {
	routes.HandleFunc("GET /version", s.version)
	routes.HandleFunc("POST /v3/cluster/member/list", s.members)
	routes.HandleFunc("POST /v3/auth/authenticate", s.authenticate)
	routes.Handle("POST /v3/kv/range", unary(s, keyCalls, s.readRange))
	routes.Handle("POST /v3/kv/put", unary(s, keyCalls, s.put))
	routes.Handle("POST /v3/kv/deleterange", unary(s, keyCalls, s.deleteRange))
	routes.Handle("POST /v3/kv/txn", unary(s, keyCalls, s.txn))
	routes.Handle("POST /v3/lease/grant", unary(s, keyCalls, s.grant))
	routes.Handle("POST /v3/lease/revoke", unary(s, keyCalls, s.revoke))
	routes.Handle("POST /v3/lease/keepalive", handle(s, renewals, s.keepAlive))
	routes.Handle("POST /v3/watch", handle(s, watches, s.watch))
}

// EndWatches ends all watches, also those that begin later. Their clients turn to other nodes.
func (s *Server) EndWatches() { s.endWatches.Do(func() { close(s.watchesEnd) }) }

// version names the etcd whose API this is.
func (s *Server) version(w http.ResponseWriter, _ *http.Request) {
	writeJSON(w, http.StatusOK, map[string]string{"etcdserver": "3.4.0", "etcdcluster": "3.4.0"})
}

// members needs no token, because Patroni 3 asks before it authenticates. It also lists nodes that seem
// to be down: this node may be the one that is cut off.
func (s *Server) members(w http.ResponseWriter, _ *http.Request) {
	list := &lockpb.MemberListResponse{}
	if tx := s.cfg.Store.Read(); tx.LockInUse() {
		for _, addr := range addresses(tx) {
			member := &lockpb.MemberListResponse_Member{ClientURLs: []string{"https://" + addr}}
			list.Members = append(list.Members, member)
		}
	}
	writeJSON(w, http.StatusOK, encode(list))
}

// handle returns the handler of a call that needs a token. The function serve writes the answer, unless it returns an
// error.
func handle[R proto.Message](
	s *Server, class class, serve func(context.Context, http.ResponseWriter, caller, R) error,
) http.HandlerFunc {
	try := func(w http.ResponseWriter, r *http.Request) error {
		var none R
		request := none.ProtoReflect().New().Interface().(R)
		// Only after the body was read does the server notice that a client has given up.
		body, err := readBody(w, r, maxRequest)
		if err != nil {
			return err
		}
		from, err := s.callerOf(r.Context(), r.Header.Get("Authorization"))
		if err != nil {
			return err
		}
		end, err := s.limiter.begin(usageID{from.namespace, class}, int64(len(body)), time.Now())
		if err != nil {
			return err
		}
		defer end()
		connlimit.Release(r.Context())
		if err := decode(body, request); err != nil {
			return err
		}
		return serve(r.Context(), w, from, request)
	}
	return func(w http.ResponseWriter, r *http.Request) {
		if err := try(w, r); err != nil {
			writeError(w, err)
		}
	}
}

// unary is handle for a call with one answer.
func unary[R, A proto.Message](
	s *Server, class class, call func(context.Context, caller, R) (A, error),
) http.HandlerFunc {
	return handle(s, class, func(ctx context.Context, w http.ResponseWriter, from caller, request R) error {
		ctx, cancel := context.WithTimeout(ctx, holdLimit)
		defer cancel()
		answer, err := call(ctx, from, request)
		if err == nil {
			writeJSON(w, http.StatusOK, encode(answer))
		}
		return err
	})
}

func readBody(w http.ResponseWriter, r *http.Request, limit int64) ([]byte, error) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, limit))
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return nil, errLargeRequest
	}
	if err != nil {
		return nil, fmt.Errorf("read the request: %w", err)
	}
	return body, nil
}

// decode refuses unknown fields: to ignore an option of etcd would be a wrong answer.
func decode(body []byte, request proto.Message) error {
	const maxNesting = 4 * maxDepth
	if err := (protojson.UnmarshalOptions{RecursionLimit: maxNesting}).Unmarshal(body, request); err != nil {
		return invalid("the request is not in the part of etcd's API that Patroni uses: %.200s", err)
	}
	return nil
}

func encode(m proto.Message) json.RawMessage {
	// Marshal fails only for strings that the state cannot have.
	text, _ := protojson.MarshalOptions{UseProtoNames: true}.Marshal(m)
	return text
}

// streamed is a message of a call that is a stream in etcd.
func streamed(m proto.Message) any { return map[string]json.RawMessage{"result": encode(m)} }

func writeJSON(w http.ResponseWriter, status int, answer any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(answer) // this fails only if the client is gone
}
