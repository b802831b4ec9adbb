package lock

import (
	"context"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/lockpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
)

func header(tx *state.Tx, from caller) *lockpb.Header {
	return &lockpb.Header{Revision: tx.LockRevision(from.namespace)}
}

func (s *Server) readRange(ctx context.Context, from caller, req *lockpb.RangeRequest) (*lockpb.RangeResponse, error) {
	if err := checkKey(req.GetKey(), req.GetRangeEnd(), nil); err != nil {
		return nil, err
	}
	tx, err := s.current(ctx, from)
	if err != nil {
		return nil, err
	}
	answer := &lockpb.RangeResponse{Header: header(tx, from)}
	for _, row := range tx.LockRange(from.namespace, req) {
		key := proto.CloneOf(row)
		key.Namespace = ""
		answer.Kvs = append(answer.Kvs, key)
	}
	answer.Count = int64(len(answer.Kvs))
	return answer, nil
}

func (s *Server) put(ctx context.Context, from caller, req *lockpb.PutRequest) (*lockpb.PutResponse, error) {
	op := &lockpb.RequestOp{Request: &lockpb.RequestOp_RequestPut{RequestPut: req}}
	answer, err := s.single(ctx, from, op)
	return answer.GetResponsePut(), err
}

func (s *Server) deleteRange(
	ctx context.Context, from caller, req *lockpb.DeleteRangeRequest,
) (*lockpb.DeleteRangeResponse, error) {
	op := &lockpb.RequestOp{Request: &lockpb.RequestOp_RequestDeleteRange{RequestDeleteRange: req}}
	answer, err := s.single(ctx, from, op)
	return answer.GetResponseDeleteRange(), err
}

// single runs an operation as a transaction without a comparison.
func (s *Server) single(ctx context.Context, from caller, op *lockpb.RequestOp) (*lockpb.ResponseOp, error) {
	answer, err := s.txn(ctx, from, &lockpb.TxnRequest{Success: []*lockpb.RequestOp{op}})
	if err != nil {
		return nil, err
	}
	return answer.GetResponses()[0], nil
}

func (s *Server) txn(ctx context.Context, from caller, req *lockpb.TxnRequest) (*lockpb.TxnResponse, error) {
	if err := checkTxn(req, 1); err != nil {
		return nil, err
	}
	if s.cfg.Bars != nil && s.isBarred(from, req) {
		return nil, errBarred
	}
	return s.apply(ctx, from, &commandpb.Command_LockTxn{LockTxn: &commandpb.LockTxn{Txn: req}})
}

// isBarred reports whether a transaction could put a value that Config.Bars forbids.
func (s *Server) isBarred(from caller, txn *lockpb.TxnRequest) bool {
	return slices.ContainsFunc(slices.Concat(txn.GetSuccess(), txn.GetFailure()), func(op *lockpb.RequestOp) bool {
		put := op.GetRequestPut()
		return s.cfg.Bars(s.cfg.Store.Read(), from.namespace, put.GetKey(), put.GetValue()) || s.isBarred(from, op.GetRequestTxn())
	})
}

func (s *Server) grant(ctx context.Context, from caller, req *lockpb.GrantRequest) (*lockpb.LeaseResponse, error) {
	if req.GetTTL() > maxTTL {
		return nil, errLargeTTL
	}
	// The ID is random. After a restore from an archive, a counter would repeat IDs that members still renew.
	lease := &commandpb.LockGrant{Id: 1 + rand.Int64N(math.MaxInt64), Ttl: max(req.GetTTL(), minTTL)}
	answer, err := s.apply(ctx, from, &commandpb.Command_LockGrant{LockGrant: lease})
	return &lockpb.LeaseResponse{Header: answer.GetHeader(), ID: lease.GetId(), TTL: lease.GetTtl()}, err
}

func (s *Server) revoke(ctx context.Context, from caller, req *lockpb.LeaseRequest) (*lockpb.LeaseResponse, error) {
	answer, err := s.apply(ctx, from, &commandpb.Command_LockRevoke{LockRevoke: &commandpb.LockRevoke{Id: req.GetID()}})
	return &lockpb.LeaseResponse{Header: answer.GetHeader()}, err
}

// keepAlive answers only if this node's own state is current too. So a member leaves a node that lags, and moves its
// watch to the next node too.
func (s *Server) keepAlive(ctx context.Context, w http.ResponseWriter, from caller, req *lockpb.LeaseRequest) error {
	ctx, cancel := context.WithTimeout(ctx, holdLimit)
	defer cancel()
	tx, err := s.current(ctx, from)
	if err != nil {
		return err
	}
	answer := &lockpb.LeaseResponse{Header: header(tx, from), ID: req.GetID()}
	err = s.cfg.Consensus.CallLeader(ctx, holdLimit, func(ctx context.Context) (err error) {
		answer.TTL, err = s.cfg.Renew(ctx, from.namespace, req.GetID())
		return err
	})
	if err == nil {
		writeJSON(w, http.StatusOK, streamed(answer))
	}
	return err
}

// apply applies a command with the caller's token, from which the state machine takes the namespace.
func (s *Server) apply(ctx context.Context, from caller, kind commandpb.Kind) (*lockpb.TxnResponse, error) {
	cmd := &commandpb.Command{RequestId: ids.At(s.cfg.Now()), TokenId: from.tokenID, Kind: kind}
	result, err := s.cfg.Consensus.Apply(ctx, cmd)
	// Only the state machine refuses a call. An error of the same kind that comes without a result is about the
	// cluster, such as a full queue, and is temporary.
	switch result.GetError().GetKind() {
	case errs.NotFound:
		return nil, errNoLease
	case errs.Unauthenticated:
		return nil, errBadToken
	case errs.Exhausted:
		return nil, &refusal{codes.ResourceExhausted, result.GetError().GetMessage()}
	}
	return result.GetLock(), err
}
