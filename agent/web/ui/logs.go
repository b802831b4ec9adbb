package ui

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/coder/websocket/wsjson"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/logspb"
	"waypoint/internal/amount"
	"waypoint/internal/logs"
)

const (
	// firstLines is how many of an instance's newest lines a page begins with.
	firstLines = 10_000
	// leadIn is how much of the log is shown before the time that the address asks for.
	leadIn = time.Minute
	// maxPositions is the size in bytes of the positions in the logs of up to 20,000 instances.
	maxPositions = 1 << 20
)

func loadLogs(v *view) (any, error) { return loadInstances(v, "logs", true) }

// logRequest asks for the lines that the page's address selects.
func logRequest(v *view) (*logspb.StreamRequest, error) {
	query := v.URL.Query()
	request := &logspb.StreamRequest{App: v.app(), InstanceId: query.Get("instance")}
	switch query.Get("source") {
	case "all":
		request.Sources = []logspb.Source{
			logspb.Source_SOURCE_STDOUT,
			logspb.Source_SOURCE_STDERR,
			logspb.Source_SOURCE_ENTRYPOINT,
			logspb.Source_SOURCE_EDGE,
		}
	case "stderr":
		request.Sources = []logspb.Source{logspb.Source_SOURCE_STDERR}
	case "requests", "4xx", "5xx":
		request.Sources = []logspb.Source{logspb.Source_SOURCE_EDGE}
	}
	if since, err := amount.ParseDuration(query.Get("since")); err == nil && since > 0 {
		request.Since = timestamppb.New(v.now.Add(-since))
	}
	if version := query.Get("deployment"); version != "" {
		found, _, err := findDeployment(v, version)
		if err != nil {
			return nil, err
		}
		request.DeploymentId = found.GetId()
	}
	return request, nil
}

// logSpans returns the choices of how far back the log goes.
func logSpans(v *view) []choice {
	list := []choice{
		{Name: "Live"}, {Value: "1h", Name: "1 h"}, {Value: "6h", Name: "6 h"}, {Value: "1d", Name: "24 h"},
		{Value: "7d", Name: "7 days"}, {Value: "30d", Name: "30 days"},
	}
	asked := v.URL.Query().Get("since")
	span, err := amount.ParseDuration(asked)
	if err != nil || span <= 0 {
		return choose(list, "")
	}
	if !slices.ContainsFunc(list, func(c choice) bool { return c.Value == asked }) {
		list = append(list, choice{Value: asked, Name: spanName(span)})
	}
	return choose(list, asked)
}

// keepStatus removes the requests whose status the page's address does not select.
func keepStatus(v *view, response *logspb.StreamResponse) {
	class := map[string]uint32{"4xx": 4, "5xx": 5}[v.URL.Query().Get("source")]
	if class == 0 {
		return
	}
	for _, batch := range response.GetBatches() {
		batch.Lines = slices.DeleteFunc(batch.Lines, func(l *logspb.Line) bool { return l.GetRequest().GetStatus()/100 != class })
	}
}

// logMessage is a part of the log for the page's script.
type logMessage struct {
	Notice  string     `json:"notice,omitempty"`
	Batches []logBatch `json:"batches,omitempty"`
	History string     `json:"history,omitempty"` // "reading" while the log history is read, and once "read" afterward
}

// logBatch has lines of one instance, or requests that one node has answered.
type logBatch struct {
	ID    string    `json:"id"`
	Gap   string    `json:"gap,omitempty"` // what is lost before the lines
	Lines []logLine `json:"lines,omitempty"`
}

type logLine struct {
	Seq    uint64 `json:"seq"`
	Time   int64  `json:"time"` // Unix time in ms
	Source string `json:"source,omitempty"`
	Text   string `json:"text"`
	Status uint32 `json:"status,omitempty"` // of a request
}

// streamLogs sends lines as they come. The script's first message has its positions in the logs, so that
// the script goes on at another server without a line being lost or doubled.
func streamLogs(_ *Server, v *view, conn *socket, _ page) error {
	conn.SetReadLimit(maxPositions)
	var from struct {
		After map[string]uint64 `json:"after"` // by instance ID, the last line that the script has
	}
	if err := wsjson.Read(v.ctx, conn.Conn, &from); err != nil {
		return err
	}
	ctx := conn.CloseRead(v.ctx)
	request, err := logRequest(v)
	if err != nil {
		return conn.giveUp(ctx, err)
	}
	request.Follow = true
	request.After = from.After
	request.Tail = firstLines
	query := v.URL.Query()
	if request.GetSince() != nil {
		request.Tail = 0
		request.Text = []byte(query.Get("search"))
		request.IgnoreCase = true
	}
	if at, err := time.Parse(time.RFC3339, query.Get("at")); err == nil {
		request.Tail = 0
		request.Since = timestamppb.New(at.Add(-leadIn))
	}
	err = forwardLogs(ctx, v, conn, request)
	if errors.Is(err, io.EOF) { // The instance has ended.
		<-ctx.Done()
		return nil
	}
	return conn.giveUp(ctx, err)
}

// forwardLogs sends the lines that a request selects to the page, and returns the error that ends the stream.
func forwardLogs(ctx context.Context, v *view, conn *socket, request *logspb.StreamRequest) error {
	stream, err := logspb.NewLogsClient(v.changes()).Stream(ctx, request)
	if err != nil {
		return err
	}
	readingHistory := false
	for {
		response, err := stream.Recv()
		if err != nil {
			return err
		}
		if response.GetHeartbeat() {
			continue
		}
		keepStatus(v, response)
		message := newLogMessage(response)
		if response.GetHistory() {
			message.History = "reading"
		} else if readingHistory {
			message.History = "read"
		}
		readingHistory = response.GetHistory()
		if err := conn.send(ctx, message); err != nil {
			return err
		}
	}
}

const (
	// shownLines is how many of the newest lines of a deployment its page shows.
	shownLines = 100
	// shownWait bounds how long the page waits for these lines.
	shownWait = 3 * time.Second
)

// excerpt is the end of the log of a deployment.
type excerpt struct {
	App        *apppb.Ref
	Name, Text string
}

// Log returns the newest lines of the deployment, or why there are none. Templates call it outside of the
// live region, so that the lines are read only once for each look at the page.
func (p *deploymentPage) Log(v *view) excerpt {
	ctx, cancel := context.WithTimeout(v.ctx, shownWait)
	defer cancel()
	text := "No lines."
	var lines []string
	stream, err := logspb.NewLogsClient(v.conn).Stream(ctx, &logspb.StreamRequest{
		App:          p.App,
		DeploymentId: p.Deployment.GetId(),
		Tail:         shownLines,
	})
	for err == nil {
		var response *logspb.StreamResponse
		if response, err = stream.Recv(); err != nil {
			break
		}
		text = cmp.Or(response.GetNotice(), text)
		for _, batch := range response.GetBatches() {
			for _, line := range batch.GetLines() {
				at := time.Unix(0, line.GetTime()).In(v.now.Location()).Format("15:04:05")
				lines = append(lines, at+" "+shortID(batch.GetInstanceId())+" "+lineText(line))
			}
		}
		// The stream may have shownLines lines of each instance.
		lines = lines[max(0, len(lines)-shownLines):]
	}
	switch {
	case len(lines) > 0:
		text = strings.Join(lines, "\n")
	case !errors.Is(err, io.EOF):
		text = message(err)
	}
	return excerpt{p.App, version(p.Deployment.GetSequence()), text}
}

func newLogMessage(response *logspb.StreamResponse) logMessage {
	message := logMessage{Notice: response.GetNotice()}
	for _, b := range response.GetBatches() {
		batch := logBatch{ID: b.GetInstanceId(), Gap: gapText(b.GetGap()), Lines: make([]logLine, len(b.GetLines()))}
		for i, line := range b.GetLines() {
			batch.Lines[i] = logLine{
				Seq:    line.GetSeq(),
				Time:   line.GetTime() / int64(time.Millisecond),
				Source: sourceName(line.GetSource()),
				Text:   lineText(line),
				Status: line.GetRequest().GetStatus(),
			}
		}
		message.Batches = append(message.Batches, batch)
	}
	return message
}

// sourceName names where a line is from, unless it is the app's standard output.
func sourceName(source logspb.Source) string {
	switch source {
	case logspb.Source_SOURCE_STDERR:
		return "stderr"
	case logspb.Source_SOURCE_ENTRYPOINT:
		return "entrypoint"
	case logspb.Source_SOURCE_EDGE:
		return "request"
	}
	return ""
}

// lineText returns the text of a line, such as "GET /cart 200 3.1ms 1.2 KiB 192.0.2.7" for a request.
func lineText(line *logspb.Line) string {
	request := line.GetRequest()
	if request == nil {
		return string(line.GetData())
	}
	return string(logs.AppendRequest(nil, request))
}

// gapText says how much is lost and why, or "" if nothing is.
func gapText(gap *logspb.Gap) string {
	if gap == nil {
		return ""
	}
	lost := amount.Count(gap.GetLines(), "line") + " lost"
	if gap.GetLines() == 0 {
		lost = "Some lines lost"
	}
	if gap.GetBytes() > 0 {
		lost += " (" + amount.Bytes(gap.GetBytes()) + ")"
	}
	return lost + ": " + gap.GetReason()
}
