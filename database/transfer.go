package database

import (
	_ "embed"

	"waypoint/api/backuppb"
	"waypoint/api/databasepb"
)

// TransferScript is the part of each engine's script that implements ActionReceive.
//
//go:embed transfer.sh
var TransferScript string

// ReachedStore returns the store whose region and certificates the members need. A disposable database has none of its
// own, but may be reading the backups of its origin.
func ReachedStore(spec *databasepb.Spec) *backuppb.Store {
	if spec.GetDisposable() {
		return spec.GetOrigin().GetStore()
	}
	return spec.GetStore()
}
