package volumes

import (
	"context"
	"fmt"
	"slices"
	"time"

	"waypoint/api/copiespb"
	"waypoint/errs"
)

// subpathLimit is how long a job waits for a directory in a volume, which another app may be about to create.
const subpathLimit = 15 * time.Second

// Subpath implements plugin.Copies.
func (c *Copies) Subpath(ctx context.Context, id, subpath string) (string, error) {
	v, err := c.awaitWriter(ctx, id, writerLimit)
	if err == nil && !slices.Contains(v.GetSubpaths(), subpath) {
		v, err = c.provide(ctx, &copiespb.ProvideRequest{Name: v.GetName(), Subpaths: []string{subpath}})
	}
	if err != nil {
		return "", err
	}
	if !slices.Contains(v.GetSubpaths(), subpath) {
		risk := fmt.Sprintf("a link in place of %q in volume %s would lead to any directory of the machine: "+
			"upgrade all servers and machines to release 0.4, and deploy again", subpath, v.GetName())
		if c.Confined {
			return "", errs.New(errs.Conflict, "%s", risk)
		}
		fmt.Fprintf(c.Output, "Warning: %s\n", risk)
		return "", nil
	}
	begun := time.Now()
	_, err = c.await(ctx, id, writerLimit, func(v *copiespb.Volume) (string, error) {
		for _, shown := range v.Holder(v.GetWriter()).GetHolding().GetSubpaths() {
			switch {
			case shown.GetPath() != subpath:
			case shown.GetProblem() == "":
				return "", nil
			case time.Since(begun) > subpathLimit:
				return "", errs.New(errs.Conflict, "%q in volume %s cannot be mounted: %s; make it a directory, "+
					"or change the bind", subpath, v.GetName(), shown.GetProblem())
			}
		}
		return fmt.Sprintf("the directory %q on %s", subpath, v.GetWriter()), nil
	})
	return copiespb.PathOfSubpath(id, subpath), err
}
