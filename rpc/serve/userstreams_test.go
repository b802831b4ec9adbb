package serve_test

import (
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"waypoint/api/authpb"
	"waypoint/api/logspb"
	"waypoint/api/runnerpb"
	"waypoint/errs"
	"waypoint/internal/wait"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

// endless has streams that last until their caller or the server ends them.
type endless struct {
	logspb.UnimplementedLogsServer
	runnerpb.UnimplementedRunnerServiceServer
}

func (e endless) Register(r grpc.ServiceRegistrar) {
	logspb.RegisterLogsServer(r, e)
	runnerpb.RegisterRunnerServiceServer(r, e)
}

func (endless) Stream(_ *logspb.StreamRequest, s logspb.Logs_StreamServer) error {
	<-s.Context().Done()
	return s.Context().Err()
}

func (endless) Session(s runnerpb.RunnerService_SessionServer) error {
	<-s.Context().Done()
	return s.Context().Err()
}

func TestStreamsOfUsersAreListedAndMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := rpctest.New(t)
		server := f.Serve(endless{})
		_, ann := f.Token(authpb.TokenKind_TOKEN_KIND_USER, "ann")
		conn := server.Dial(ann)
		logs, err := logspb.NewLogsClient(conn).Stream(t.Context(), &logspb.StreamRequest{})
		must.NoError(t, err)
		if _, err := runnerpb.NewRunnerServiceClient(conn).Session(t.Context()); err != nil { // it is moved in its own protocol
			t.Fatal(err)
		}
		wait.For(t, 10*time.Second, "the stream", func() bool { return len(server.UserStreams()) == 1 })
		if s := server.UserStreams()[0]; s.User != "ann" || s.Method != "/waypoint.logs.Logs/Stream" || time.Since(s.Opened) > time.Minute {
			t.Errorf("the stream is %+v", s)
		}
		server.MoveUsers(time.Now().Add(-time.Hour)) // it was opened later
		wait.For(t, 20*time.Second, "the stream to end", func() bool {
			server.MoveUsers(time.Now())
			return len(server.UserStreams()) == 0
		})
		if err := logs.RecvMsg(&logspb.StreamResponse{}); !errs.Is(err, errs.Unavailable) {
			t.Errorf("it ended with %v", err)
		}
	})
}
