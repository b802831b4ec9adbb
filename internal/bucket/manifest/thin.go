package manifest

import (
	"context"
	"time"

	"waypoint/internal/bucket"
)

// Thin keeps the newest manifests, and the last one of each of the newest hours, days and weeks that have any.
const (
	keepNewest = 5
	keepHours  = 24
	keepDays   = 7
	keepWeeks  = 4
)

// Thin deletes the surplus manifests of a folder with their archives and keyrings, and what interrupted writes have
// left there.
func Thin(ctx context.Context, c *bucket.Client, folder string) error {
	refs, err := ListFolder(ctx, c, folder)
	if err != nil || len(refs) == 0 {
		return err
	}
	keep := toKeep(refs)
	for _, ref := range refs {
		if keep[ref] {
			continue
		}
		if err := c.Delete(ctx, ref.Name()); err != nil {
			return err
		}
	}
	for object, err := range c.List(ctx, folder+"/state") {
		if err != nil {
			return err
		}
		ref, isValid := refOf(folder, object.Name)
		// The next leader may be about to write the manifest of a newer object.
		if !isValid || keep[ref] || ref.ID > refs[0].ID {
			continue
		}
		if err := c.Delete(ctx, object.Name); err != nil {
			return err
		}
	}
	return nil
}

// toKeep selects from manifests that are sorted with the newest first.
func toKeep(refs []Ref) map[Ref]bool {
	keep := map[Ref]bool{}
	for _, ref := range refs[:min(len(refs), keepNewest)] {
		keep[ref] = true
	}
	const day = 24 * time.Hour
	for period, count := range map[time.Duration]int{time.Hour: keepHours, day: keepDays, 7 * day: keepWeeks} {
		seen := map[time.Time]bool{}
		for _, ref := range refs {
			start := ref.Time().Truncate(period)
			if !seen[start] && len(seen) < count {
				seen[start] = true
				keep[ref] = true
			}
		}
	}
	return keep
}
