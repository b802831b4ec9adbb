package rpctest

import (
	"context"
	"fmt"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/emptypb"
)

// Everything is a Service with every method of every service of this project
// that is linked into the program. Each returns an empty message, so that tests
// can cover the interceptors for all of them.
type Everything struct{}

// Register adds all services to a server.
func (Everything) Register(r grpc.ServiceRegistrar) {
	protoregistry.GlobalFiles.RangeFiles(func(file protoreflect.FileDescriptor) bool {
		if !strings.HasPrefix(string(file.Package()), "waypoint.") {
			return true
		}
		for i := range file.Services().Len() {
			r.RegisterService(describe(file.Services().Get(i)), struct{}{})
		}
		return true
	})
}

func describe(service protoreflect.ServiceDescriptor) *grpc.ServiceDesc {
	desc := &grpc.ServiceDesc{
		ServiceName: string(service.FullName()),
		HandlerType: (*any)(nil),
		Metadata:    service.ParentFile().Path(),
	}
	for i := range service.Methods().Len() {
		method := service.Methods().Get(i)
		if method.IsStreamingClient() || method.IsStreamingServer() {
			desc.Streams = append(desc.Streams, grpc.StreamDesc{
				StreamName:    string(method.Name()),
				Handler:       answerStream(method),
				ServerStreams: method.IsStreamingServer(),
				ClientStreams: method.IsStreamingClient(),
			})
			continue
		}
		desc.Methods = append(desc.Methods, grpc.MethodDesc{
			MethodName: string(method.Name()),
			Handler:    answerUnary(method),
		})
	}
	return desc
}

// newRequest returns an empty request of a method.
func newRequest(method protoreflect.MethodDescriptor) proto.Message {
	request, err := protoregistry.GlobalTypes.FindMessageByName(method.Input().FullName())
	if err != nil {
		panic(err) // The program links the service, but not its messages.
	}
	return request.New().Interface()
}

func answerStream(method protoreflect.MethodDescriptor) grpc.StreamHandler {
	return func(_ any, ss grpc.ServerStream) error {
		if err := ss.RecvMsg(newRequest(method)); err != nil {
			return err
		}
		return ss.SendMsg(&emptypb.Empty{})
	}
}

func answerUnary(method protoreflect.MethodDescriptor) grpc.MethodHandler {
	name := fmt.Sprintf("/%s/%s", method.Parent().FullName(), method.Name())
	return func(
		srv any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor,
	) (any, error) {
		request := newRequest(method)
		if err := decode(request); err != nil {
			return nil, err
		}
		return intercept(ctx, request, &grpc.UnaryServerInfo{Server: srv, FullMethod: name},
			func(context.Context, any) (any, error) { return &emptypb.Empty{}, nil })
	}
}
