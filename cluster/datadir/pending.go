package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"waypoint/errs"
)

// Pending is the content of pending.json: the values that a retry of an interrupted
// bootstrap or join must reuse, or the mark of a recovery.
type Pending struct {
	Operation string `json:"operation"` // "bootstrap", "join" or "recover"
	NodeID    string `json:"node_id"`
	TokenID   string `json:"token_id,omitempty"` // ID of the join token
}

// Pending returns the operation that was interrupted, or nil.
func (d *Dir) Pending() (*Pending, error) {
	p := &Pending{}
	err := readJSON(d.file(filePending), p)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, d.unreadablePending(err)
	}
	return p, nil
}

// unreadablePending returns the error about a pending.json that cannot be read. Beside a node, the
// file marks a recovery, so the directory may hold the only copy of the state.
func (d *Dir) unreadablePending(err error) error {
	if other := Unreadable(d.file(filePending), err); other != nil {
		return other
	}
	if Initialized(d.path) {
		return errs.New(errs.Internal,
			"%s is damaged: %w; delete only this file, and run \"waypoint server recover\" again",
			d.file(filePending), err)
	}
	return errs.New(errs.Internal, "%s is damaged: %w; empty the data directory and start again",
		d.file(filePending), err)
}

// Begin stores p and removes what an earlier attempt has left. The directory must come
// from Create, which makes sure that it holds no node.
func (d *Dir) Begin(p Pending) error {
	if err := writeJSON(d.file(filePending), p); err != nil {
		return err
	}
	leftovers := []string{fileKey, fileCert, fileCA, fileCAKey, fileKeyring, fileGossip, fileAddresses, dirRaft}
	for _, name := range leftovers {
		if err := os.RemoveAll(d.file(name)); err != nil {
			return fmt.Errorf("remove the files of an interrupted start: %w", err)
		}
	}
	return nil
}

// PendingKey returns the private key that an interrupted join had made.
func (d *Dir) PendingKey() ([]byte, error) {
	return readPEM(d.file(fileKey), "PRIVATE KEY")
}
