package client

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Invoke makes a unary call. A list that comes in several pages is read to its end, or until it has as many
// rows as page_size says. The rows must be in the first field of the answer.
func (n conn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	if err := n.invoke(ctx, method, args, reply, opts...); err != nil {
		return err
	}
	list, ok := reply.(proto.Message)
	if !ok {
		return nil
	}
	m := list.ProtoReflect()
	token := m.Descriptor().Fields().ByName("next_page_token")
	for token != nil && m.Has(token) {
		rows := m.Get(m.Descriptor().Fields().ByNumber(1)).List().Len()
		request := nextPage(args.(proto.Message), m.Get(token), rows)
		if request == nil {
			return nil
		}
		page := m.New()
		if err := n.invoke(ctx, method, request, page.Interface(), opts...); err != nil {
			return err
		}
		m.Clear(token)
		proto.Merge(list, page.Interface())
	}
	return nil
}

// nextPage returns the request for the page after the rows that have arrived so far, or nil if the caller wants
// no more rows.
func nextPage(request proto.Message, token protoreflect.Value, rows int) proto.Message {
	next := proto.Clone(request)
	m := next.ProtoReflect()
	fields := request.ProtoReflect().Descriptor().Fields()
	m.Set(fields.ByName("page_token"), token)
	if size := fields.ByName("page_size"); m.Has(size) {
		if uint64(rows) >= m.Get(size).Uint() {
			return nil
		}
		m.Set(size, protoreflect.ValueOfUint32(uint32(m.Get(size).Uint())-uint32(rows)))
	}
	return next
}
