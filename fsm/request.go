package fsm

import (
	"bytes"
	"crypto/sha256"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/commandpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
)

// request looks up the command's request id. For a repeated request it returns the first result.
// For a new request it returns the row in which to remember the result. It returns neither for the
// commands that need no id: those of leader tasks, which their term guards, and Bootstrap,
// which can only succeed once.
func (o *op) request() (row *commandpb.Request, first *commandpb.Result, err error) {
	id := o.command.GetRequestId()
	if id == "" {
		if o.command.GetTerm() != 0 || o.command.GetBootstrap() != nil {
			return nil, nil, nil
		}
		return nil, nil, errs.New(errs.Invalid, "the command has no request id")
	}
	born, err := ids.Time(id)
	if err != nil {
		return nil, nil, errs.New(errs.Invalid, "the request id is malformed: %w", err)
	}
	age := o.position.time.Sub(born)
	switch {
	case age > state.RequestWindow:
		return nil, nil, errs.New(errs.OutcomeUnknown, "the request is more than %s old, "+
			"so its outcome is no longer known: check whether the change was applied before retrying",
			state.RequestWindow)
	case age < -state.RequestWindow:
		return nil, nil, errs.New(errs.Invalid,
			"the request id is from %s in the future: check the clocks of the client and the servers", -age)
	}
	sum := digest(o.command)
	if earlier := o.Request(o.command.GetTokenId(), id); dedupes && earlier != nil {
		if !bytes.Equal(earlier.GetDigest(), sum) {
			return nil, nil, errs.New(errs.Conflict, "request id %s was used for another request", id)
		}
		return nil, earlier.GetResult(), nil
	}
	return &commandpb.Request{
		TokenId:   o.command.GetTokenId(),
		RequestId: id,
		Digest:    sum,
		At:        timestamppb.New(born),
	}, nil, nil
}

// digest is the SHA-256 of the command's content.
func digest(command *commandpb.Command) []byte {
	bare := &commandpb.Command{TokenId: command.GetTokenId(), Kind: command.GetKind()}
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(bare)
	if err != nil {
		panic(err) // This cannot happen for a decoded message. The panic stops the node.
	}
	sum := sha256.Sum256(data)
	return sum[:]
}
