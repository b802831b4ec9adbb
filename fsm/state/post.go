package state

import (
	"slices"

	"waypoint/api/notifypb"
)

func hostOutboxTable() *table[*notifypb.HostOutbox] {
	return &table[*notifypb.HostOutbox]{
		name: "host_outboxes",
		id:   func(k key, box *notifypb.HostOutbox) key { return k.str(box.GetProject()) },
	}
}

// HostOutbox returns what waits for the Git host of a project, or nil if nothing was ever queued for that host.
func (tx *Tx) HostOutbox(project string) *notifypb.HostOutbox {
	return tx.tables.hostOutboxes.get(tx, key{}.str(project))
}

// HostOutboxes lists the outboxes of Git hosts by project.
func (tx *Tx) HostOutboxes() []*notifypb.HostOutbox {
	return slices.Collect(tx.tables.hostOutboxes.ascend(tx, primary, nil))
}
