package ui

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"waypoint/api/logspb"
)

// downloadLogs writes all stored lines as they were printed, with their time and instance.
func downloadLogs(v *view, w http.ResponseWriter) error {
	request, err := logRequest(v)
	if err != nil {
		return err
	}
	stream, err := logspb.NewLogsClient(v.changes()).Stream(v.ctx, request)
	if err != nil {
		return err
	}
	response, err := stream.Recv()
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	filename := v.app().GetProject() + "-" + v.app().GetApp() + ".log"
	w.Header().Set("Content-Disposition", fmt.Sprintf("attachment; filename=%q", filename))
	var text []byte
	for err == nil {
		text = text[:0]
		keepStatus(v, response)
		for _, batch := range response.GetBatches() {
			text = appendBatch(text, batch)
		}
		// The deadline is moved on for each part. The call fails only on a server without deadlines.
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(writeLimit))
		if _, err := w.Write(text); err != nil {
			break
		}
		response, err = stream.Recv()
	}
	if !errors.Is(err, io.EOF) {
		// Aborting the answer keeps the browser from taking a part of the log for the whole log.
		panic(http.ErrAbortHandler)
	}
	return nil
}

func appendBatch(text []byte, batch *logspb.Batch) []byte {
	if gap := batch.GetGap(); gap != nil {
		text = fmt.Appendf(text, "--- %s %s ---\n", batch.GetInstanceId(), gapText(gap))
	}
	for _, line := range batch.GetLines() {
		text = time.Unix(0, line.GetTime()).UTC().AppendFormat(text, "2006-01-02T15:04:05.000Z ")
		text = append(text, batch.GetInstanceId()...)
		text = append(text, ' ')
		text = append(text, lineText(line)...)
		text = append(text, '\n')
	}
	return text
}
