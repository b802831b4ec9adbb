package sim

import (
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"waypoint/api/commandpb"
	"waypoint/errs"
	"waypoint/fsm"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/test/released"
	"waypoint/test/twin"
)

const userToken = "user"

// cluster is the log and the state machine that all servers share.
type cluster struct {
	store *state.Store
	fsm   *fsm.FSM
	pair  *twin.Pair // nil in a run without the twin
	// lastRelease is nil unless the cluster is on probation.
	lastRelease released.Reader
	// tx is the state after the last entry.
	tx          *state.Tx
	index, term uint64
	// version rises with each entry, and with each event outside of the log.
	version, checkedVersion uint64
	kindFields              map[protoreflect.FullName]protoreflect.FieldDescriptor
}

func newCluster(hasTwin bool) *cluster {
	c := &cluster{store: state.New(), term: 1}
	c.fsm = fsm.New(c.store, hclog.NewNullLogger())
	if hasTwin {
		c.pair = twin.New(c.fsm, c.store)
	}
	c.tx = c.store.Read()
	c.kindFields = map[protoreflect.FullName]protoreflect.FieldDescriptor{}
	fields := kindOneof().Fields()
	for i := range fields.Len() {
		c.kindFields[fields.Get(i).Message().FullName()] = fields.Get(i)
	}
	return c
}

func kindOneof() protoreflect.OneofDescriptor {
	return new(commandpb.Command).ProtoReflect().Descriptor().Oneofs().ByName("kind")
}

// wrap makes a command of the message of its kind.
func (c *cluster) wrap(kind proto.Message) *commandpb.Command {
	command := &commandpb.Command{}
	field := c.kindFields[kind.ProtoReflect().Descriptor().FullName()]
	command.ProtoReflect().Set(field, protoreflect.ValueOfMessage(kind.ProtoReflect()))
	return command
}

// send applies a command of a token's holder. Now and then the answer is lost, and the command is sent again.
func (w *world) send(sender, token string, kind proto.Message) error {
	command := w.wrap(kind)
	command.TokenId = token
	command.RequestId = ids.New()
	result := w.apply(sender, command)
	if w.faults.areOn && w.chance(0.01) {
		checkRepeatedRequest(w, sender, command, result)
	}
	return errorOf(result)
}

func errorOf(result *commandpb.Result) error {
	if result.GetError() == nil {
		return nil
	}
	return errs.New(result.GetError().GetKind(), "%s", result.GetError().GetMessage())
}

// apply appends a command to the log.
func (w *world) apply(sender string, command *commandpb.Command) *commandpb.Result {
	data, err := proto.Marshal(&commandpb.Entry{Time: time.Now().UnixNano(), Commands: []*commandpb.Command{command}})
	if err != nil {
		w.violate("encode a command: %v", err)
	}
	w.index++
	entry := &raft.Log{Index: w.index, Term: w.term, Type: raft.LogCommand, Data: data}
	var results []*commandpb.Result
	if w.pair != nil {
		results, err = w.pair.Apply(entry)
	} else {
		results = w.fsm.Apply(entry).([]*commandpb.Result)
	}
	if err != nil {
		w.violate("%s: %v", describe{command}, err)
		return refusal(err)
	}
	before := w.tx
	w.tx = w.store.Read()
	w.version++
	result := results[0]
	if result.GetError() == nil {
		w.hasMoved = true
		w.tracef("%s: %s", sender, describe{command})
	} else {
		w.tracef("%s: %s REFUSED: %s", sender, describe{command}, result.GetError().GetMessage())
	}
	checkResult(w, before, command, result)
	checkReadable(w, command)
	return result
}

func refusal(err error) *commandpb.Result { return &commandpb.Result{Error: errs.ToProto(err)} }
