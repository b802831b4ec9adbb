package state

import (
	"slices"
	"time"

	"waypoint/api/notifypb"
)

// notifyTables are those of notifications.
type notifyTables struct {
	targets *table[*notifypb.Target]
	alerts  *table[*notifypb.Alert]
}

func newNotifyTables() notifyTables {
	return notifyTables{
		targets: &table[*notifypb.Target]{
			name: "notify_targets",
			id:   func(k key, t *notifypb.Target) key { return k.str(t.GetId()) },
			indexes: []index[*notifypb.Target]{
				{name: "name", key: func(k key, t *notifypb.Target) key { return k.str(t.GetProject()).str(t.GetName()) }},
			},
		},
		alerts: &table[*notifypb.Alert]{
			name: "alerts",
			id:   func(k key, a *notifypb.Alert) key { return k.str(a.GetEvent().GetKey()) },
		},
	}
}

// TargetAAD returns the associated data that the URL of a target is sealed with.
func TargetAAD(id string) []byte { return []byte("notify-target/" + id) }

type notifyQueries struct{ *reader }

// NotifyTarget returns a target of notifications.
func (q notifyQueries) NotifyTarget(id string) *notifypb.Target {
	return q.tables.targets.get(q.reader, key{}.str(id))
}

// NotifyTargets lists the targets by project and name.
func (q notifyQueries) NotifyTargets() []*notifypb.Target {
	return slices.Collect(q.tables.targets.ascend(q.reader, "name", nil))
}

// loginGap is for how long after their last token from single sign-on people count as present. It is shorter than the
// time for which that token's record is kept.
const loginGap = 21 * 24 * time.Hour

// TargetEnd returns when a developer's target is to be disabled, if ever: when its token expires, or with single sign-on
// when its owner has not logged in for weeks.
func (q notifyQueries) TargetEnd(t *notifypb.Target) (end time.Time, ends bool) {
	if !t.GetRestricted() || t.GetDisabled() {
		return end, false
	}
	token := tokenQueries(q).Token(t.GetActor().GetTokenId())
	if end = token.GetExpiresAt().AsTime(); token.GetCreatedBy() == CreatedBySSO {
		end = end.Add(loginGap)
	}
	return end, token == nil || token.GetExpiresAt() != nil
}

// Alert returns what targets were told last about a problem.
func (q notifyQueries) Alert(problem string) *notifypb.Alert {
	return q.tables.alerts.get(q.reader, key{}.str(problem))
}

// Alerts lists the alerts by key, resolved ones too.
func (q notifyQueries) Alerts() []*notifypb.Alert {
	return slices.Collect(q.tables.alerts.ascend(q.reader, primary, nil))
}
