package state

import (
	"errors"
	"fmt"
	"io"

	"google.golang.org/protobuf/proto"
)

// ErrRoom is wrapped by an error of Configuration if the snapshot needs too much memory.
var ErrRoom = errors.New("not enough memory")

// rowOverhead is about what a row takes in memory beside its encoded size, in bytes.
const rowOverhead = 1 << 10

// configuration lists the tables with what users have configured, and with what package fsm needs
// to restore it.
func (t *tables) configuration() []rows {
	return []rows{
		t.meta, t.projects, t.counters, t.config, t.builds, t.artifacts,
		t.hostnames, t.urlSettings, t.certificates, t.generated, t.previews,
	}
}

// Configuration reads and checks a whole snapshot, and returns what users had configured, with the
// builds. Rows that are equal in tx are shared with tx, and the other rows may take at most room bytes
// of memory. It returns the same errors as Store.Restore, and ErrRoom.
func (tx *Tx) Configuration(snapshot io.Reader, room int64) (*Tx, error) {
	t := tx.tables
	wanted := map[rows]bool{}
	for _, table := range t.configuration() {
		wanted[table] = true
	}
	loaded, err := t.load(snapshot, func(l *loader, batch rowBatch) error {
		if !wanted[batch.table] {
			return nil
		}
		for _, row := range batch.rows {
			current := batch.table.lookup(tx.contents, row)
			if current != nil && proto.Equal(current, row) {
				row = current
			} else {
				room -= int64(proto.Size(row)) + rowOverhead
				if room < 0 {
					return ErrRoom
				}
			}
			batch.table.replace(l.contents, nil, row)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read the configuration in the snapshot: %w", err)
	}
	return &Tx{tables: t, contents: loaded.contents}, nil
}
