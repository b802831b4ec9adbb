package databasepb

import (
	"cmp"
	"slices"
	"strings"
)

// Name returns the name of the database in its project.
func (x *Database) Name() string { return x.GetApp().GetApp() }

// FirstName returns the name with which the database was created. Its members, volumes and backups are named after it.
func (x *Database) FirstName() string { return cmp.Or(x.GetRename().GetFirstName(), x.Name()) }

// SharesNetwork reports whether apps reach two databases in the same way, so that one can take the address of the other.
func (x *Placement) SharesNetwork(other *Placement) bool {
	return x != nil && other != nil && x.GetSwarm() == other.GetSwarm() && x.GetRunnerHost() == other.GetRunnerHost() &&
		(x.GetHostPort() == 0) == (other.GetHostPort() == 0)
}

// With returns the first member with a role, or nil.
func (x *Status) With(role Role) *MemberStatus {
	for _, m := range x.GetMembers() {
		if m.GetRole() == role {
			return m
		}
	}
	return nil
}

// Running reports whether any member is connected to a server.
func (x *Status) Running() bool {
	return slices.ContainsFunc(x.GetMembers(), func(m *MemberStatus) bool { return m.GetInstanceId() != "" })
}

// Member returns the member with a name, or nil.
func (x *Status) Member(name string) *MemberStatus {
	for _, m := range x.GetMembers() {
		if m.GetMember().GetName() == name {
			return m
		}
	}
	return nil
}

// Text returns the role for users, "" for none.
func (r Role) Text() string {
	switch r {
	case Role_ROLE_PRIMARY:
		return "primary"
	case Role_ROLE_SYNC_REPLICA:
		return "synchronous replica"
	case Role_ROLE_REPLICA:
		return "replica"
	}
	return ""
}

// MayGrow reports whether a database gets more members when there are machines for them. The only member of a database
// that an earlier release has recorded stays alone, because its project file may ask for that.
func (x *Spec) MayGrow() bool {
	if x == nil || x.WantedMembers == nil {
		return len(x.GetPlacement().GetMembers()) > 1
	}
	return x.GetWantedMembers() != 1
}

// Location returns where the backups are, as "s3://BUCKET/PATH"; "" if they are on the members' machines.
func (x *Spec) Location() string {
	if x.GetStore().GetBucket() == "" {
		return ""
	}
	return "s3://" + x.GetStore().GetBucket() + "/" + x.GetStore().GetPath()
}

// Whereabouts says where the backups are, and what that does not help against.
func (x *Spec) Whereabouts() string {
	switch {
	case x.Location() != "":
		return "in " + x.Location()
	case len(x.GetPlacement().GetMembers()) == 1:
		return "only on the database's own machine: they are lost with it"
	}
	return "on the members' machines: no help if all are lost or broken into"
}

// Count returns how many members have a role.
func (x *Status) Count(role Role) (count int) {
	for _, m := range x.GetMembers() {
		if m.GetRole() == role {
			count++
		}
	}
	return count
}

// Machine returns the machine with a name, or nil.
func (x *Hosts) Machine(name string) *Host {
	at := slices.IndexFunc(x.GetMachines(), func(h *Host) bool { return strings.EqualFold(h.GetName(), name) })
	if at < 0 {
		return nil
	}
	return x.GetMachines()[at]
}

// IsVacated reports whether a machine has only the data of a former member, whose successor is elsewhere.
func (x *Placement) IsVacated(host string) bool {
	isThere := func(m *Member) bool { return strings.EqualFold(m.GetHost(), host) }
	return slices.Contains(x.GetVacated(), host) && !slices.ContainsFunc(x.GetMembers(), isThere)
}
