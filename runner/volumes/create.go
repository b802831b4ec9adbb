package volumes

import (
	"context"

	"waypoint/errs"
)

// Ensure creates an empty volume unless it exists, and waits until it takes files. It returns a message for users.
func (c *Copies) Ensure(ctx context.Context, name string) (string, error) {
	if existing, err := c.named(ctx, name); existing != nil || err != nil {
		return "exists already", err
	}
	if c.Default < 2 {
		return "", errs.New(errs.Invalid, `volumes with copies are not this cluster's default: see "waypoint machine settings"`)
	}
	v, err := c.Create(ctx, name, "", nil, 0)
	if err != nil {
		return "", err
	}
	_, err = c.awaitWriter(ctx, v.ID, writerLimit)
	return "created on " + v.Host, err
}
