package databases

import (
	"context"
	"io"
	"strings"
	"time"

	"waypoint/api/databasepb"
	"waypoint/database"
)

const (
	// measureEvery is how often the data of a member that copies is measured. Most copies end before the first time.
	measureEvery   = time.Minute
	measureTimeout = 20 * time.Second
)

// copyMeter tells whether data arrives at a member. Patroni also says that it copies while it cannot reach the primary.
type copyMeter struct {
	measuredAt time.Time
	size       string
}

// hasAdvanced reports whether a new measurement differs from the last one. So that no long copy is given up without
// evidence, it also reports true if measure fails, and returns "".
func (c *copyMeter) hasAdvanced(now time.Time, measure func() string) bool {
	if c.measuredAt.IsZero() {
		c.measuredAt = now
	}
	if now.Sub(c.measuredAt) < measureEvery {
		return false
	}
	before := c.size
	c.measuredAt, c.size = now, measure()
	return c.size == "" || c.size != before
}

// measureData returns the size of a member's data in MiB, or "" if it is unknown.
func (t *target) measureData(ctx context.Context, m *databasepb.MemberStatus) string {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	var output strings.Builder
	// If a file vanishes, du fails, but prints the sum all the same.
	_ = t.execIn(ctx, m.GetInstanceId(), []string{"du", "-sm", database.DataDir}, nil, &output, io.Discard)
	size, _, _ := strings.Cut(output.String(), "\t")
	return size
}
