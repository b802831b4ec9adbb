package imagecheck

import (
	"cmp"
	"context"
	"slices"

	"waypoint/api/outdatedpb"
	"waypoint/errs"
	"waypoint/runner/plugin/registry"
	"waypoint/runner/tags"
)

// This file finds the newer tags that apps follow.

const (
	// maxFollowed is how many newer tags of an app the cluster remembers, so that one of them can become old enough.
	maxFollowed = 8
	// maxTries is how many of the highest tags are examined in one check.
	maxTries = 3
)

// group has the apps whose images share a publisher and a version. They move to a newer tag together, or not at all.
type group []*outdatedpb.Image

// groupsOf puts each app that follows a tag into one group.
func groupsOf(images []*outdatedpb.Image) (groups []group) {
	at := map[[2]string]int{}
	for _, image := range images {
		if !image.FollowsTag() || image.GetDatabase() {
			continue
		}
		publisher, number := registry.VersionOf(image.GetTag())
		key := [2]string{publisher, number}
		if i, isKnown := at[key]; isKnown && number != "" {
			groups[i] = append(groups[i], image)
			continue
		}
		at[key] = len(groups)
		groups = append(groups, group{image})
	}
	return groups
}

// follow returns the narrowest setting of the group's apps, or else the one for the whole workspace.
func (g group) follow(ofWorkspace string) string {
	for _, setting := range []string{outdatedpb.FollowNone, outdatedpb.FollowPatch, outdatedpb.FollowMinor} {
		if slices.ContainsFunc(g, func(image *outdatedpb.Image) bool { return image.GetFollow() == setting }) {
			return setting
		}
	}
	return cmp.Or(ofWorkspace, outdatedpb.FollowNone)
}

// follow returns the job's setting for the whole workspace, which may be empty.
func (c *Check) follow() string {
	return cmp.Or(c.job.Spec.GetFollow(), c.Workspace.GetWindow().GetFollow())
}

// successors returns the tags to which a setting other than "none" lets an image move, highest first.
func (c *Check) successors(ctx context.Context, image *outdatedpb.Image, follow string) ([]registry.Successor, error) {
	sameNumbers := 1
	if follow == outdatedpb.FollowPatch {
		sameNumbers = 2
	}
	ctx, query := c.query(ctx, image, image.GetTag())
	list, err := c.versions.Successors(ctx, query, sameNumbers)
	format := tags.Database(image.GetTag(), nil, nil)
	changesFormat := func(s registry.Successor) bool { return tags.Database(s.Image, nil, nil) != format }
	list = slices.DeleteFunc(list, changesFormat)
	if len(list) == 0 {
		return nil, err
	}

	// Some publishers give plain numbers to their previews, and move "latest" only when a version is fit for use.
	_, own := registry.VersionOf(image.GetTag())
	if latest := c.versions.Latest(ctx, query); !registry.IsAbove(own, latest) {
		list = slices.DeleteFunc(list, func(s registry.Successor) bool { return registry.IsAbove(s.Number, latest) })
	}
	return list, err
}

// smallerSteps returns the last patch of the next minor version, and that of the group's own. Some programs refuse to
// skip a minor version. The rows are in the order of common.
func (g group) smallerSteps(rows [][]registry.Successor) (numbers []string) {
	minorOf := func(number string) uint64 { return append(registry.Numbers(number), 0, 0)[1] }
	_, own := registry.VersionOf(g[0].GetTag())

	var nextMinor, lastPatch string
	for _, row := range rows {
		switch number := row[0].Number; {
		case minorOf(number) == minorOf(own):
			lastPatch = cmp.Or(lastPatch, number)
		case nextMinor == "" || minorOf(number) < minorOf(nextMinor):
			nextMinor = number
		}
	}
	return []string{nextMinor, lastPatch}
}

// hasFailed reports whether an update has tried one of the versions that were found for the group.
func (g group) hasFailed(found map[string][]*outdatedpb.Version) bool {
	wasTried := func(v *outdatedpb.Version) bool { return slices.Contains(g[0].GetTried(), v.GetDigest()) }
	return slices.ContainsFunc(found[g[0].GetName()], wasTried)
}

// findFollowed returns the versions that all apps of a group have, by app and highest first. These are the highest one,
// those that earlier checks have found, and after a failure the smaller steps.
func (c *Check) findFollowed(ctx context.Context, g group) (map[string][]*outdatedpb.Version, error) {
	follow := g.follow(c.follow())
	if follow == outdatedpb.FollowNone {
		return nil, nil
	}
	lists := make([][]registry.Successor, len(g))
	for i, image := range g {
		var err error
		lists[i], err = c.successors(ctx, image, follow)
		if err != nil {
			return nil, err
		}
	}
	found := map[string][]*outdatedpb.Version{}
	tries := 0
	rows := common(lists)
	smallerSteps := g.smallerSteps(rows)
	for _, row := range rows {
		isKnown := g[0].GetFinding().Version(row[0].Number) != nil
		isNeeded := (len(found) == 0 && tries < maxTries) || (g.hasFailed(found) && slices.Contains(smallerSteps, row[0].Number))
		if !isKnown && !isNeeded {
			continue
		}
		if !isKnown {
			tries++
		}
		versions, err := c.resolve(ctx, g, row, isKnown)
		if err != nil {
			return nil, err
		}
		for i, version := range versions {
			found[g[i].GetName()] = append(found[g[i].GetName()], version)
		}
	}
	for app, list := range found {
		if surplus := len(list) - maxFollowed; surplus > 0 {
			found[app] = slices.Delete(list, 1, 1+surplus) // The oldest ones are closest to their minimum age.
		}
	}
	return found, nil
}

// common returns a row for each number that all lists have. A row has that number's tag from each list.
func common(lists [][]registry.Successor) (rows [][]registry.Successor) {
	byNumber := map[string][]registry.Successor{}
	for _, s := range slices.Concat(lists...) {
		byNumber[s.Number] = append(byNumber[s.Number], s)
	}
	for _, s := range lists[0] {
		if row := byNumber[s.Number]; len(row) == len(lists) {
			rows = append(rows, row)
		}
	}
	return rows
}

// resolve returns the builds of a row's tags. It returns nil if one of them is withdrawn, or is not really newer.
func (c *Check) resolve(ctx context.Context, g group, row []registry.Successor, isKnown bool) ([]*outdatedpb.Version, error) {
	var versions []*outdatedpb.Version
	for i, s := range row {
		ctx, query := c.query(ctx, g[i], g[i].GetTag())
		if !isKnown {
			isNewer, err := c.versions.IsNewer(ctx, query, s)
			if !isNewer {
				return nil, err
			}
		}
		query.Image = s.Image
		digest, err := c.lookup.Digest(ctx, query)
		if errs.Is(err, errs.NotFound) {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		versions = append(versions, &outdatedpb.Version{Image: s.Image, Number: s.Number, Digest: digest})
	}
	return versions, nil
}
