package volumes

import (
	"context"

	"waypoint/api/copiespb"
	"waypoint/runner/engine"
)

// Flush waits until a copy has confirmed all that has been written to the workspace's volumes so far.
func (c *Copies) Flush(ctx context.Context) error {
	all, err := c.list(ctx)
	if err != nil {
		return err
	}
	return engine.Each(all, func(v *copiespb.Volume) error {
		if v.GetFill() != nil {
			return nil
		}
		if _, err := c.awaitWriter(ctx, v.GetId(), writerLimit); err != nil {
			return err
		}
		_, err := c.takeSnapshot(ctx, v.GetId(), &copiespb.Snapshot{Kind: copiespb.Snapshot_KIND_BACKUP}, flushLimit)
		return err
	})
}
