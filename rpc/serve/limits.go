package serve

import (
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	protobuf "google.golang.org/protobuf/proto"

	"waypoint/api/policypb"
	"waypoint/errs"
	"waypoint/rpc/call"
)

// checkMessage refuses a message that is too long or has a field that is too long, because what a handler gets
// may stay in memory and in the state. Fields from other nodes are not checked: those nodes have checked them.
func (c *chain) checkMessage(info *call.Info, message any) error {
	m, ok := message.(protobuf.Message)
	if !ok {
		return nil
	}
	size := protobuf.Size(m)
	if size > MaxMessage {
		return errs.New(errs.Exhausted,
			"a message to %s is %d bytes long and may have at most %d: send less at a time",
			info.Method, size, MaxMessage)
	}
	if info.Caller == policypb.Caller_CALLER_NODE {
		return nil
	}
	if err := c.limits.Check(m, size); err != nil {
		return err
	}
	return checkWorkspace(info.Scope, m.ProtoReflect())
}

// codec drops the fields that this release does not know, which no limit would bound.
type codec struct{ encoding.CodecV2 }

func newCodec() codec { return codec{encoding.GetCodecV2(proto.Name)} }

// Marshal encodes a message. A message that has only unknown fields is taken to be encoded already, and is not copied.
// So the instances that get one configuration share its bytes, even while it waits for an instance that does not read.
func (c codec) Marshal(message any) (mem.BufferSlice, error) {
	if m, ok := message.(protobuf.Message); ok {
		encoded := m.ProtoReflect().GetUnknown()
		if len(encoded) > 0 && len(encoded) == protobuf.Size(m) {
			return mem.BufferSlice{mem.SliceBuffer(encoded)}, nil
		}
	}
	return c.CodecV2.Marshal(message)
}

// nodeMessages is the package of the messages that only nodes send. Their unknown fields are kept: the
// sender may be of a newer release, and its commands must go into the Raft log unchanged.
const nodeMessages = "waypoint.node"

// Unmarshal decodes a message.
func (c codec) Unmarshal(data mem.BufferSlice, message any) error {
	m, ok := message.(protobuf.Message)
	if !ok || m.ProtoReflect().Descriptor().ParentFile().Package() == nodeMessages {
		return c.CodecV2.Unmarshal(data, message)
	}
	buffer := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer buffer.Free()
	return protobuf.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(buffer.ReadOnlyData(), m)
}
