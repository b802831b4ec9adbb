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
	return []rows{t.meta, t.projects, t.counters, t.config, t.builds, t.artifacts, t.hostnames, t.urlSettings, t.certificates}
}

// Configuration reads and checks a whole snapshot, and returns what users had configured, with the
// builds. It takes memory only for the rows that are not the same in tx, at most room bytes. Its
// errors are those of Restore, and ErrRoom.
func (tx *Tx) Configuration(snapshot io.Reader, room int64) (*Tx, error) {
	now, t := tx.contents, tx.tables
	wanted := map[rows]bool{}
	for _, table := range t.configuration() {
		wanted[table] = true
	}
	loaded, err := t.load(snapshot, func(l *loader, batch loaded) error {
		if !wanted[batch.table] {
			return nil
		}
		for _, row := range batch.rows {
			if same := batch.table.same(now, row); same != nil && proto.Equal(same, row) {
				row = same
			} else if room -= int64(proto.Size(row)) + rowOverhead; room < 0 {
				return ErrRoom
			}
			batch.table.replace(l.contents, nil, row)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read the configuration in the snapshot: %w", err)
	}
	return newTx(&reader{tables: t, contents: loaded.contents}), nil
}
