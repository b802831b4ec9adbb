package edge

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"waypoint/internal/wait"
	"waypoint/test/must"
)

// echoGRPC returns each message of any method, until one says how the call ends.
func echoGRPC(_ any, stream grpc.ServerStream) error {
	stream.SetTrailer(metadata.Pairs("from", "the app"))
	for {
		var message wrapperspb.StringValue
		err := stream.RecvMsg(&message)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if text, fails := strings.CutPrefix(message.GetValue(), "fail: "); fails {
			return status.Error(codes.FailedPrecondition, text)
		}
		if err := stream.SendMsg(&message); err != nil {
			return err
		}
	}
}

// servingGRPC returns a client of an app that answers all methods with the handler.
func servingGRPC(t *testing.T, handler grpc.StreamHandler) *grpc.ClientConn {
	app := grpc.NewServer(grpc.UnknownServiceHandler(handler), grpc.MaxRecvMsgSize(8<<20))
	c := serving(t, func(w http.ResponseWriter, r *http.Request) { app.ServeHTTP(w, r) })
	client, err := grpc.NewClient("passthrough:///web.localhost:9704", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(8<<20)),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "tcp", c.addr)
		}))
	must.NoError(t, err)
	t.Cleanup(func() { client.Close() })
	return client
}

func TestGRPC(t *testing.T) {
	client := servingGRPC(t, echoGRPC)
	for name, tt := range map[string]struct {
		messages []string
		ends     codes.Code
	}{
		"one message":                 {messages: []string{"hello"}},
		"none":                        {},
		"a conversation":              {messages: strings.Split(strings.Repeat("word ", 200), " ")},
		"a large message":             {messages: []string{strings.Repeat("x", 5<<20), "more"}},
		"a failure":                   {messages: []string{"fail: it is closed"}, ends: codes.FailedPrecondition},
		"a failure in a conversation": {messages: []string{"one", "two", "fail: it is closed"}, ends: codes.FailedPrecondition},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), wait.Scaled(limit))
			defer cancel()
			stream, err := client.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/app.Echo/Converse")
			must.NoError(t, err)
			var message wrapperspb.StringValue
			for _, text := range tt.messages {
				must.NoError(t, stream.SendMsg(wrapperspb.String(text)))
				if strings.HasPrefix(text, "fail") {
					break
				}
				if err := stream.RecvMsg(&message); err != nil || message.GetValue() != text {
					t.Fatalf("%.20q is answered with %.20q, %v", text, message.GetValue(), err)
				}
			}
			must.NoError(t, stream.CloseSend())
			err = stream.RecvMsg(&message)
			if tt.ends == codes.OK && !errors.Is(err, io.EOF) || tt.ends != codes.OK && (status.Code(err) != tt.ends || status.Convert(err).Message() != "it is closed") {
				t.Errorf("the call ends with %v", err)
			}
			if got := stream.Trailer().Get("from"); len(got) != 1 || got[0] != "the app" {
				t.Errorf("the trailer is %v", stream.Trailer())
			}
		})
	}
}

// TestGRPCCallsKeepTheirContext has the cases of gRPC's interop tests that are about more than messages.
func TestGRPCCallsKeepTheirContext(t *testing.T) {
	const special = "\t\ntest with whitespace\r\nand Unicode BMP \u263a and non-BMP \U0001f608\t\n"
	ended := make(chan error, 1)
	client := servingGRPC(t, func(_ any, stream grpc.ServerStream) error {
		ctx := stream.Context()
		sent, _ := metadata.FromIncomingContext(ctx)
		if _, limited := ctx.Deadline(); !limited {
			return status.Error(codes.InvalidArgument, "there is no deadline")
		}
		if err := stream.SendHeader(metadata.MD{"text": sent["text"]}); err != nil {
			return err
		}
		stream.SetTrailer(metadata.MD{"bytes-bin": sent["bytes-bin"]})
		if method, _ := grpc.Method(ctx); method == "/app.Echo/Wait" {
			<-ctx.Done()
			ended <- ctx.Err()
		}
		return status.Error(codes.Unknown, special)
	})
	ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(t.Context(), "text", "hello", "bytes-bin", "\xab\x00\n"), wait.Scaled(limit))
	defer cancel()
	var header, trailer metadata.MD
	err := client.Invoke(ctx, "/app.Echo/Fail", wrapperspb.String(""), new(wrapperspb.StringValue), grpc.Header(&header), grpc.Trailer(&trailer))
	if status.Convert(err).Message() != special || strings.Join(header["text"], "") != "hello" || strings.Join(trailer["bytes-bin"], "") != "\xab\x00\n" {
		t.Errorf("the call ends with %q, header %q, trailer %q", err, header, trailer)
	}
	stream, err := client.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/app.Echo/Wait")
	must.NoError(t, err)
	_, err = stream.Header()
	must.NoError(t, err)
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("for the app, a canceled call ends with %v", err)
	}
}
