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

func TestGRPC(t *testing.T) {
	app := grpc.NewServer(grpc.UnknownServiceHandler(echoGRPC), grpc.MaxRecvMsgSize(8<<20))
	c := serving(t, func(w http.ResponseWriter, r *http.Request) { app.ServeHTTP(w, r) })
	client, err := grpc.NewClient("passthrough:///web.localhost:9704", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(8<<20)),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "tcp", c.addr)
		}))
	must.NoError(t, err)
	defer client.Close()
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
			ctx, cancel := context.WithTimeout(t.Context(), limit)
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
