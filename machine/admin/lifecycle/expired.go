package lifecycle

import (
	"slices"
	"strings"

	"waypoint/api/databasepb"
)

// PlanRenewal plans the recovery of a working cluster in which the swarm's certificates of some machines have expired.
// Docker cannot renew those, so the machines join anew. No data is lost.
func PlanRenewal(c *Cluster, expired []string) *Recovery {
	p := &Recovery{Summary: newSummary(), OnlySites: true}
	names := strings.Join(expired, ", ")
	if c.Manager(expired...) != nil {
		p.step("Let %s leave the swarm and join it again, with a new certificate.", names)
	} else {
		p.step("Make a new swarm, because the certificates of %s have expired, and no manager works without them.", names)
		p.note("Services of your own in the old swarm end. Volumes and databases keep their data.")
	}
	for _, status := range c.Databases {
		db := status.GetDatabase()
		isAffected := IsDown(status) || slices.ContainsFunc(expired, func(host string) bool { return hasMemberOn(status, host) })
		if isInSwarm(db) && !db.IsFormer() && isAffected {
			p.Repairs = append(p.Repairs, status)
			p.step("Start the members of database %s again.", path(db.GetApp()))
		}
	}
	p.step("Start the apps in their recorded versions.")
	return p
}

func hasMemberOn(status *databasepb.Status, host string) bool {
	return slices.ContainsFunc(status.GetMembers(), func(m *databasepb.MemberStatus) bool { return m.GetMember().GetHost() == host })
}
