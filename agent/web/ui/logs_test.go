package ui

import (
	"io"
	"maps"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"waypoint/api/authpb"
	"waypoint/api/logspb"
	"waypoint/errs"
	"waypoint/test/must"
)

// storedLogs sends the same lines to everybody, and then the error.
type storedLogs struct {
	logspb.UnimplementedLogsServer
	requests chan *logspb.StreamRequest
	err      error
}

func newStoredLogs(err error) *storedLogs {
	return &storedLogs{requests: make(chan *logspb.StreamRequest, 1), err: err}
}

func (s *storedLogs) register(r grpc.ServiceRegistrar) { logspb.RegisterLogsServer(r, s) }

func (s *storedLogs) Stream(request *logspb.StreamRequest, stream logspb.Logs_StreamServer) error {
	s.requests <- request
	err := stream.Send(&logspb.StreamResponse{Batches: []*logspb.Batch{
		{InstanceId: "A", Gap: &logspb.Gap{Lines: 2, Bytes: 2048, Reason: "ring overwritten"}, Lines: []*logspb.Line{
			{Seq: 8, Time: 1e9, Source: logspb.Source_SOURCE_STDERR, Data: []byte("\x1b[31mred")},
		}},
		{InstanceId: "E", Node: "n1", Lines: []*logspb.Line{{Seq: 1, Time: 2e9, Source: logspb.Source_SOURCE_EDGE, Request: &logspb.Request{
			Method: "GET", Path: "/cart", Status: 503, Bytes: 12, DurationNs: 3_140_000, Client: "192.0.2.7", Failure: "no_answer",
		}}}},
	}})
	if err != nil || s.err != nil {
		return errs.ToStatus(s.err)
	}
	if request.GetFollow() {
		<-stream.Context().Done()
	}
	return nil
}

func TestLogsGoOnAtThePositionsOfThePage(t *testing.T) {
	logs := newStoredLogs(nil)
	b := newBrowser(t, authpb.Role_ROLE_VIEWER, logs.register)
	page := b.open("/p/shop/web/logs?source=all&instance=A", map[string]any{"after": map[string]int{"A": 5}})
	equal(t, page.next(), `{"batches":[`+
		`{"id":"A","gap":"2 lines lost (2 KiB): ring overwritten","lines":[{"seq":8,"time":1000,"source":"stderr","text":"\u001b[31mred"}]},`+
		`{"id":"E","lines":[{"seq":1,"time":2000,"source":"request","text":"GET /cart 503 3.1ms 12 B 192.0.2.7 (no answer)","status":503}]}]}`)
	request := <-logs.requests
	if !request.GetFollow() || request.GetInstanceId() != "A" || len(request.GetSources()) != 4 || !maps.Equal(request.GetAfter(), map[string]uint64{"A": 5}) {
		t.Errorf("asked for %v", request)
	}
}

func TestAPageSaysWhyItHasNoLogs(t *testing.T) {
	b := newBrowser(t, authpb.Role_ROLE_VIEWER, newStoredLogs(errs.New(errs.NotFound, "there is no instance A")).register)
	page := b.open("/p/shop/web/logs", struct{}{})
	page.next()
	if text := page.next(); !strings.Contains(text, `{"error":`) || !strings.Contains(text, "there is no instance A") {
		t.Errorf("the page gets %s", text)
	}
}

func TestDownloadOfLogs(t *testing.T) {
	b := newBrowser(t, authpb.Role_ROLE_VIEWER, newStoredLogs(nil).register)
	answer := b.get("/p/shop/web/logs/raw")
	text, err := io.ReadAll(answer.Body)
	must.NoError(t, err)
	equal(t, answer.Header.Get("Content-Disposition"), `attachment; filename="shop-web.log"`)
	equal(t, string(text), "--- A 2 lines lost (2 KiB): ring overwritten ---\n"+
		"1970-01-01T00:00:01.000Z A \x1b[31mred\n"+
		"1970-01-01T00:00:02.000Z E GET /cart 503 3.1ms 12 B 192.0.2.7 (no answer)\n")
}

func TestABrokenDownloadDoesNotLookWhole(t *testing.T) {
	b := newBrowser(t, authpb.Role_ROLE_VIEWER, newStoredLogs(errs.New(errs.Unavailable, "the node stops")).register)
	answer, err := b.Get(b.address + "/p/shop/web/logs/raw")
	if err == nil {
		defer answer.Body.Close()
		_, err = io.ReadAll(answer.Body)
	}
	if err == nil {
		t.Error("the browser takes a part of the log for all of it")
	}
}
