package fsm

import (
	"google.golang.org/protobuf/proto"

	"waypoint/api/backuppb"
	"waypoint/api/commandpb"
	"waypoint/fsm/state"
	"waypoint/internal/shorten"
)

// manifestReport records which checkpoints the newest manifest names, or why there is no newer manifest.
func manifestReport(o *op, c *commandpb.ManifestReport) (*commandpb.Result, error) {
	if err := o.leaderOnly(); err != nil {
		return nil, err
	}
	row := proto.CloneOf(o.Bucket())
	if row == nil || row.GetFolder() != c.GetFolder() {
		return unchanged(), nil
	}
	if row.Manifests == nil {
		row.Manifests = &backuppb.Status{Since: row.GetCreatedAt()}
	}
	if c.GetError() != "" {
		row.Manifests.BackupFailure = &backuppb.Failure{At: o.now, Error: shorten.Bytes(c.GetError(), maxFailure)}
	} else {
		row.Manifests.BackedUpAt = c.GetTakenAt()
		row.ManifestCheckpoints = c.GetCheckpointIds()
		row.Signed = o.active(nodeVersion7)
	}
	if o.active(nodeVersion7) {
		renewGatewayKeys(o, row)
	}
	state.Put(o.WriteTx, row)
	return done(), nil
}

// restoreEnd lets a restored cluster begin its regular work. A trial never does.
func restoreEnd(o *op, _ *commandpb.RestoreEnd) (*commandpb.Result, error) {
	if err := o.leaderOnly(); err != nil {
		return nil, err
	}
	if !o.Bucket().Restoring() || o.Bucket().Trial() || !o.RestoreIsOver() {
		return unchanged(), nil
	}
	row := proto.CloneOf(o.Bucket())
	row.Restore.EndedAt = o.now
	state.Put(o.WriteTx, row)
	return done(), nil
}
