package datadir

// recovery is the operation of a recovery in pending.json.
const recovery = "recover"

// LoadForRecovery is like Load, but also accepts a node whose last recovery was interrupted. The id, key and
// certificate of such a node may not belong together.
func (d *Dir) LoadForRecovery() (*Material, error) { return d.load() }

// BeginRecovery marks the node's files as inconsistent, so that Load refuses them until Save is called.
func (d *Dir) BeginRecovery(nodeID string) error {
	return writeJSON(d.file(filePending), Pending{Operation: recovery, NodeID: nodeID})
}
