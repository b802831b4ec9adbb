package engine

import (
	"bytes"
	"context"
	"io"
	"time"

	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/client"
)

// maxTail limits the last lines of a container or task, in bytes.
const maxTail = 8 << 10

// logTimeout is how long the swarm may take to get the last lines from another machine.
const logTimeout = 5 * time.Second

// ContainerTail returns the last lines of a container's output, or "" if the engine cannot read its logs. Lines
// is their number, or "" for all.
func (e *Engine) ContainerTail(ctx context.Context, id, lines string) string {
	options := client.ContainerLogsOptions{ShowStdout: true, ShowStderr: true, Tail: lines}
	return readTail(e.ContainerLogs(ctx, id, options))
}

// TaskTail returns the last lines of a task's output, or "" if the swarm cannot get them in time.
func (e *Engine) TaskTail(ctx context.Context, id, lines string) string {
	ctx, cancel := context.WithTimeout(ctx, logTimeout)
	defer cancel()
	return readTail(e.TaskLogs(ctx, id, client.TaskLogsOptions{ShowStdout: true, ShowStderr: true, Tail: lines}))
}

// readTail returns the end of the logs that the client has returned with this error, or "" if they cannot be read.
func readTail(logs io.ReadCloser, err error) string {
	if err != nil {
		return ""
	}
	defer logs.Close()
	var text bytes.Buffer
	if _, err := stdcopy.StdCopy(&text, &text, logs); err != nil {
		return ""
	}
	lines := text.Bytes()
	return string(lines[max(0, len(lines)-maxTail):])
}
