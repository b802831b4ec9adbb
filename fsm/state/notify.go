package state

import (
	"slices"
	"time"

	"waypoint/api/notifypb"
)

func notifyTargetTable() *table[*notifypb.Target] {
	return &table[*notifypb.Target]{
		name: "notify_targets",
		id:   func(k key, t *notifypb.Target) key { return k.str(t.GetId()) },
		indexes: []index[*notifypb.Target]{
			{name: "name", key: func(k key, t *notifypb.Target) key { return k.str(t.GetProject()).str(t.GetName()) }},
		},
	}
}

func alertTable() *table[*notifypb.Alert] {
	return &table[*notifypb.Alert]{
		name: "alerts",
		id:   func(k key, a *notifypb.Alert) key { return k.str(a.GetEvent().GetKey()) },
	}
}

// TargetAAD returns the associated data that the URL of a target is sealed with.
func TargetAAD(id string) []byte { return []byte("notify-target/" + id) }

// NotifyTarget returns a target of notifications.
func (tx *Tx) NotifyTarget(id string) *notifypb.Target {
	return tx.tables.targets.get(tx, key{}.str(id))
}

// NotifyTargets lists the targets by project and name.
func (tx *Tx) NotifyTargets() []*notifypb.Target {
	return slices.Collect(tx.tables.targets.ascend(tx, "name", nil))
}

// loginGap is how long people still count as present after their last token from single sign-on has expired.
// It is shorter than the time for which the record of an expired token is kept.
const loginGap = 21 * 24 * time.Hour

// TargetEnd returns when a developer's target is to be disabled, if ever. The target is disabled when the developer's
// token expires or, with single sign-on, when the developer has not logged in for loginGap after that.
func (tx *Tx) TargetEnd(t *notifypb.Target) (end time.Time, ends bool) {
	if !t.GetRestricted() || t.GetDisabled() {
		return end, false
	}
	token := tx.Token(t.GetActor().GetTokenId())
	end = token.GetExpiresAt().AsTime()
	if token.GetCreatedBy() == CreatedBySSO {
		end = end.Add(loginGap)
	}
	return end, token == nil || token.GetExpiresAt() != nil
}

// Alert returns what targets were told last about a problem.
func (tx *Tx) Alert(problem string) *notifypb.Alert {
	return tx.tables.alerts.get(tx, key{}.str(problem))
}

// Alerts lists the alerts by key, resolved ones too.
func (tx *Tx) Alerts() []*notifypb.Alert {
	return slices.Collect(tx.tables.alerts.ascend(tx, primary, nil))
}
