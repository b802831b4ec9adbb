package raftstore

import (
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"
)

// Commands finds the commands among Raft's own entries in a log.
type Commands struct {
	logs raft.LogStore

	mu    sync.Mutex
	upTo  uint64 // the argument of the last search
	found uint64 // its result
}

// NewCommands returns a Commands that reads from logs.
func NewCommands(logs raft.LogStore) *Commands { return &Commands{logs: logs} }

// Newest returns the index of the newest command at or below upTo, which must
// be committed. Raft's own entries (no-op, barrier, configuration) never reach
// the state machine, so a reader that waited for one would wait for ever. It is
// 0 if the log holds no such command any more; the newest is then in the
// snapshot that replaced it.
func (c *Commands) Newest(upTo uint64) (uint64, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := upTo; i > 0; i-- {
		if i == c.upTo {
			c.upTo = upTo
			return c.found, nil
		}
		var entry raft.Log
		err := c.logs.GetLog(i, &entry)
		if errors.Is(err, raft.ErrLogNotFound) {
			return 0, nil
		}
		if err != nil {
			return 0, fmt.Errorf("read log entry %d: %w", i, err)
		}
		if entry.Type == raft.LogCommand {
			c.upTo = upTo
			c.found = i
			return i, nil
		}
	}
	return 0, nil
}
