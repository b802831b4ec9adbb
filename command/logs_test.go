package command

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/logspb"
	"waypoint/command/cli"
	"waypoint/errs"
	"waypoint/test/clitest"
)

const logsStream = "waypoint.logs.Logs/Stream"

// open is a stream that stays open until the client closes it.
type open struct{}

// tells sets the streams for successive calls of Stream.
func tells(f *clitest.Cluster, asked chan<- *logspb.StreamRequest, streams ...[]any) {
	f.Streams[logsStream] = scripted(asked, streams)
}

func line(seq uint64, text string) *logspb.Line {
	return &logspb.Line{Seq: seq, Time: int64(seq) * 1e9, Source: logspb.Source_SOURCE_STDOUT, Data: []byte(text)}
}

func batch(id string, lines ...*logspb.Line) *logspb.StreamResponse {
	return &logspb.StreamResponse{Batches: []*logspb.Batch{{InstanceId: id, Lines: lines}}}
}

func logsWorld(t *testing.T) (*clitest.Fixture, chan *logspb.StreamRequest) {
	t.Helper()
	w := newTestEnv(t)
	w.WriteProject("shop", "web")
	return w, make(chan *logspb.StreamRequest, 9)
}

func TestLogsHavePrefixPerInstance(t *testing.T) {
	w, asked := logsWorld(t)
	entry := line(2, "started again")
	entry.Source = logspb.Source_SOURCE_ENTRYPOINT
	tells(w.Cluster, asked, []any{
		&logspb.StreamResponse{Notice: "waiting for instances"},
		batch(idA, line(1, "hello"), entry), batch(idB, line(1, "there")),
		&logspb.StreamResponse{Heartbeat: true},
		&logspb.StreamResponse{Batches: []*logspb.Batch{{InstanceId: idB, Gap: &logspb.Gap{Lines: 120, Bytes: 8 << 10, Reason: "ring overwritten"}, Lines: []*logspb.Line{line(122, "later")}}}},
	})
	w.Prints("\n00000A | hello\n00000A * started again\n00000B | there\n00000B | later\n", "logs", "-n=10")
	if want := "--- waiting for instances ---\n00000B | --- 120 lines (8 KiB) lost: ring overwritten ---\n"; w.Err.String() != want {
		t.Errorf("standard error:\n%s\nwant:\n%s", w.Err, want)
	}
	want := &logspb.StreamRequest{App: &apppb.Ref{Project: "shop", Workspace: "default"}, Tail: 10, Sources: []logspb.Source{
		logspb.Source_SOURCE_STDOUT, logspb.Source_SOURCE_STDERR, logspb.Source_SOURCE_ENTRYPOINT, logspb.Source_SOURCE_EDGE,
	}}
	if got := <-asked; !proto.Equal(got, want) {
		t.Errorf("asked for %v, want %v", got, want)
	}
	w.Prints("\n1970-01-01T00:00:01.000Z 00000A | hello\n1970-01-01T00:00:02.000Z 00000A * started again\n1970-01-01T00:00:01.000Z 00000B | there\n1970-01-01T00:02:02.000Z 00000B | later\n", "logs", "-t")
}

func TestPartialLinesAreJoinedUnlessInterleaved(t *testing.T) {
	w, asked := logsWorld(t)
	partial := func(seq uint64, text string) *logspb.Line {
		l := line(seq, text)
		l.Partial = true
		return l
	}
	tells(w.Cluster, asked, []any{batch(idA, partial(1, "one, "), line(2, "two"), partial(3, "three")), batch(idB, line(1, "x")), batch(idA, partial(4, "end"))})
	w.Prints("\n00000A | one, two\n00000A | three\n00000B | x\n00000A | end\n", "logs")
}

func TestLogsResumeOnAnotherNodeWithoutDuplicates(t *testing.T) {
	w, asked := logsWorld(t)
	tells(w.Cluster, asked,
		[]any{batch(idA, line(1, "one"), line(2, "two")), errs.New(errs.Unavailable, "node lost")},
		[]any{errs.New(errs.Unavailable, "no leader yet")},
		[]any{batch(idA, line(2, "two"), line(3, "three")), batch(idB, line(1, "new"))},
	)
	w.Prints("\n00000A | one\n00000A | two\n00000A | three\n00000B | new\n", "logs")
	if want := "--- lost the connection to 10.0.0.1:9701; continuing with another server ---\n"; w.Err.String() != want {
		t.Errorf("standard error: %s", w.Err)
	}
	<-asked
	for range 2 {
		if got := (<-asked).GetAfter(); len(got) != 1 || got[idA] != 2 {
			t.Errorf("asked to go on after %v", got)
		}
	}
}

func TestLogsOutlastAServerThatFailsBeforeItsFirstMessage(t *testing.T) {
	w, asked := logsWorld(t)
	tells(w.Cluster, asked, []any{errs.New(errs.Unavailable, "node lost")}, []any{batch(idA, line(1, "one"))})
	w.Prints("\n00000A | one\n", "logs")
}

func TestLogsJSONHasEachLineOnce(t *testing.T) {
	w, asked := logsWorld(t)
	tells(w.Cluster, asked,
		[]any{batch(idA, line(1, "one")), &logspb.StreamResponse{Heartbeat: true}, errs.New(errs.Unavailable, "node lost")},
		[]any{batch(idA, line(1, "one"), line(2, "two"))},
	)
	stdout, _ := w.Succeeds("logs", "-json")
	lines := strings.Split(strings.TrimSpace(stdout), "\n")
	if len(lines) != 2 {
		t.Fatalf("%d objects: %s", len(lines), stdout)
	}
	for i, want := range []string{
		`{"instanceId":"` + idA + `","seq":1,"time":"1970-01-01T00:00:01Z","source":"SOURCE_STDOUT","partial":false,"text":"one"}`,
		`{"instanceId":"` + idA + `","seq":2,"time":"1970-01-01T00:00:02Z","source":"SOURCE_STDOUT","partial":false,"text":"two"}`,
	} {
		if lines[i] != want {
			t.Errorf("object %d: %s\nwant %s", i, lines[i], want)
		}
	}
}

func TestLogsNameTheApp(t *testing.T) {
	w, asked := logsWorld(t)
	first, second := batch(idA, line(1, "one")), batch(idA, line(2, "two"))
	first.GetBatches()[0].App = web()
	tells(w.Cluster, asked, []any{first, second})
	w.Prints("web 00000A | one\nweb 00000A | two\n", "logs")
	if stdout, _ := w.Succeeds("logs", "-json"); strings.Count(stdout, `"app":{"project":"shop","app":"web","workspace":"default"}`) != 2 {
		t.Error(stdout)
	}
}

func TestLogsShowRequests(t *testing.T) {
	w, asked := logsWorld(t)
	request := func(seq uint64, r *logspb.Request) *logspb.Line {
		l := line(seq, "")
		l.Source, l.Data, l.Request = logspb.Source_SOURCE_EDGE, nil, r
		return l
	}
	served := batch("d/n/b",
		request(1, &logspb.Request{Method: "GET", Path: "/cart", Status: 200, Bytes: 1229, DurationNs: 3141592, Client: "192.0.2.7", InstanceId: idA}),
		request(2, &logspb.Request{Method: "POST", Path: "/pay", Status: 503, DurationNs: 30e9, Client: "192.0.2.7", Failure: "no_instance_ready"}),
		request(3, &logspb.Request{Method: "GET", Path: "/slow", DurationNs: 999, Client: "192.0.2.7", InstanceId: idB}))
	served.GetBatches()[0].App, served.GetBatches()[0].Node, served.GetBatches()[0].Gap = web(), "n1", &logspb.Gap{Lines: 7, Reason: "ring overwritten"}
	tells(w.Cluster, asked, []any{served})
	w.Prints("\nweb 00000A > GET /cart 200 3.1ms 1.2 KiB 192.0.2.7\nweb > POST /pay 503 30s 0 B 192.0.2.7 (no instance ready)\n"+
		"web 00000B > GET /slow canceled 1µs 0 B 192.0.2.7\n", "logs", "-source=edge")
	if want := "web > --- 7 lines lost: ring overwritten ---\n"; w.Err.String() != want {
		t.Errorf("standard error: %s", w.Err)
	}
	if got := (<-asked).GetSources(); len(got) != 1 || got[0] != logspb.Source_SOURCE_EDGE {
		t.Errorf("asked for %v", got)
	}
	w.Prints("web 00000B > GET /slow canceled 1µs 0 B 192.0.2.7\n", "logs", "-grep=slow")
	stdout, _ := w.Succeeds("logs", "-json")
	want := `{"node":"n1","app":{"project":"shop","app":"web","workspace":"default"},"seq":1,"time":"1970-01-01T00:00:01Z","source":"SOURCE_EDGE","partial":false,` +
		`"text":"GET /cart 200 3.1ms 1.2 KiB 192.0.2.7","request":{"method":"GET","host":"","path":"/cart","status":200,"bytes":1229,` +
		`"durationNs":3141592,"client":"192.0.2.7","instanceId":"` + idA + `","failure":"","copyWaitNs":0}}`
	if lines := strings.Split(stdout, "\n"); len(lines) != 5 || lines[1] != want {
		t.Errorf("got %s\nwant %s", stdout, want)
	}
	w.Fails(cli.ExitUsage, "use app, stdout, stderr, edge", "logs", "-source=nginx")
}

func TestLogsAreSelectedByTimeAndText(t *testing.T) {
	w, asked := logsWorld(t)
	at := func(seq uint64, before time.Duration, text string, partial bool) *logspb.Line {
		l := line(seq, text)
		l.Time, l.Partial = clitest.Now.Add(-before).UnixNano(), partial
		return l
	}
	tells(w.Cluster, asked, []any{batch(idA, at(1, 2*time.Hour, "old error", false), at(2, time.Minute, "fine", false), at(3, time.Minute, "an err", true)),
		batch(idA, at(4, time.Minute, "or in a long ", true), at(5, time.Minute, "line", false), at(6, time.Second, "an error", false)), batch(idB, at(1, time.Second, "fine", false))})
	w.Prints("00000A | an error in a long line\n00000A | an error\n", "logs", "-since=10m", "-grep=error")
	w.Prints("00000A | old error\n00000A | an error in a long line\n00000A | an error\n", "logs", "-grep=error")
	w.Prints("00000A | an error\n00000B | fine\n", "logs", "-since=30s")
	w.Fails(cli.ExitUsage, "use a positive duration", "logs", "-since=-1m")
}

func TestGrepFindsTextAcrossColors(t *testing.T) {
	w, asked := logsWorld(t)
	begun := line(3, "\x1b[33mWARN\x1b[")
	begun.Partial = true
	tells(w.Cluster, asked, []any{batch(idA, line(1, "\x1b[1;33mWARN\x1b[0m disk full"), line(2, "WARN no disk"), begun, line(4, "0m disk slow"))})
	w.Prints("00000A | \x1b[1;33mWARN\x1b[0m disk full\n00000A | \x1b[33mWARN\x1b[0m disk slow\n", "logs", "-raw", "-grep=WARN disk")
}

func TestInterruptedFollowSucceeds(t *testing.T) {
	w, asked := logsWorld(t)
	w.Out.Wrote = make(chan struct{}, 9)
	tells(w.Cluster, asked, []any{batch(idA, line(1, "one")), open{}})
	go func() {
		<-w.Out.Wrote
		w.Interrupts <- syscall.SIGINT
	}()
	w.Prints("00000A | one\n", "logs", "-f")
	if got := <-asked; !got.GetFollow() {
		t.Errorf("asked for %v", got)
	}
}

func TestLogsSelectInstanceByEndOfID(t *testing.T) {
	w, asked := logsWorld(t)
	w.Cluster.Answer(deployments+"ListInstances", &deploymentpb.ListInstancesResponse{Instances: []*deploymentpb.Instance{{Id: idA}, {Id: idB}}})
	tells(w.Cluster, asked, []any{batch(idA, line(1, "one"))})
	w.Succeeds("logs", "-instance=00000a")
	if got := <-asked; got.GetInstanceId() != idA {
		t.Errorf("asked for %v", got)
	}
	w.Fails(cli.ExitFailure, "no instance of shop has an ID that ends with ZZ", "logs", "-instance=zz")
}

func TestLogsFailIfNothingCanBeRead(t *testing.T) {
	w, asked := logsWorld(t)
	tells(w.Cluster, asked, []any{errs.New(errs.Unavailable, "a:9701: refused; b:9701: refused")})
	w.Fails(cli.ExitFailure, "read logs: a:9701: refused", "logs", "-f")
	tells(w.Cluster, asked, []any{errs.New(errs.NotFound, "there is no app shop/web")})
	w.Fails(cli.ExitFailure, "there is no app", "logs")
}
