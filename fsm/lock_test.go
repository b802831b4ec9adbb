package fsm_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"waypoint/api/authpb"
	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/lockpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// withLocks adds the tokens "t-db0" and "t-db1" for the namespaces "db0" and "db1".
func (m *machine) withLocks() *machine {
	m.Helper()
	for _, db := range []string{"db0", "db1"} {
		m.ok(m.do(&commandpb.TokenCreate{Token: &authpb.Token{Id: "t-" + db, Kind: authpb.TokenKind_TOKEN_KIND_DATABASE, Subject: db}}))
	}
	return m
}

func lockPut(key, value string, lease int64) *commandpb.LockTxn {
	put := &lockpb.RequestOp_RequestPut{RequestPut: &lockpb.PutRequest{Key: []byte(key), Value: []byte(value), Lease: lease}}
	return &commandpb.LockTxn{Txn: &lockpb.TxnRequest{Success: []*lockpb.RequestOp{{Request: put}}}}
}

func lockDeleteFrom(key string) *commandpb.LockTxn {
	all := &lockpb.RequestOp_RequestDeleteRange{RequestDeleteRange: &lockpb.DeleteRangeRequest{Key: []byte(key), RangeEnd: []byte{0}}}
	return &commandpb.LockTxn{Txn: &lockpb.TxnRequest{Success: []*lockpb.RequestOp{{Request: all}}}}
}

// lockCreate puts a key unless it exists.
func lockCreate(key, value string, lease int64) *commandpb.LockTxn {
	c := lockPut(key, value, lease)
	c.Txn.Compare = []*lockpb.Compare{{Key: []byte(key), Target: lockpb.Compare_CREATE}}
	return c
}

func (d drawer) lock() proto.Message {
	lease := rapid.Int64Range(0, 2).Draw(d.T, "lease")
	switch rapid.IntRange(0, 7).Draw(d.T, "lock") {
	case 0, 1:
		return lockPut(d.id("key"), d.id("value"), lease)
	case 2:
		return lockCreate(d.id("key"), d.id("value"), lease)
	case 3:
		return lockDeleteFrom(d.id("key"))
	case 4:
		return &commandpb.LockRevoke{Id: lease}
	case 5:
		return &commandpb.LockExpire{Leases: []*lockpb.Lease{{Namespace: d.id("db"), Id: lease}}}
	}
	return &commandpb.LockGrant{Id: lease, Ttl: 20}
}

func (m *machine) hasLockKeys(namespace, prefix string, want ...string) {
	m.Helper()
	var got []string
	for _, key := range m.store.Read().LockKeys(namespace, prefix) {
		got = append(got, string(key.GetKey())+"="+string(key.GetValue()))
	}
	if !slices.Equal(got, want) {
		m.Errorf("%s has %q below %q, want %q", namespace, got, prefix, want)
	}
}

func TestADatabaseTokenReachesItsOwnLockOnly(t *testing.T) {
	m := newShop(t).withLocks()
	m.ok(m.as("t-db0", &commandpb.LockGrant{Id: 7, Ttl: 20}))
	m.ok(m.as("t-db0", lockPut("/leader", "a", 7)))
	m.refused(errs.NotFound, m.as("t-db1", lockPut("/leader", "b", 7)))
	m.refused(errs.NotFound, m.as("t-db1", &commandpb.LockRevoke{Id: 7}))
	m.ok(m.as("t-db1", lockDeleteFrom("\x00")))
	m.ok(m.as("t-db1", lockCreate("/leader", "b", 0)))
	m.hasLockKeys("db0", "/lead", "/leader=a")
	m.hasLockKeys("db1", "", "/leader=b")
	m.hasLockKeys("db", "")
	m.hasLockKeys("db0", "/m")

	for _, token := range []string{userToken, runnerToken, node1} {
		m.refused(errs.PermissionDenied, m.as(token, lockPut("/leader", "c", 0)))
	}
	for _, command := range []proto.Message{
		&commandpb.LockExpire{}, &commandpb.ProjectDestroy{Name: "shop"},
		&commandpb.TokenCreate{Token: &authpb.Token{Id: "more", Kind: authpb.TokenKind_TOKEN_KIND_DATABASE, Subject: "db1"}},
	} {
		m.refused(errs.PermissionDenied, m.as("t-db0", command))
	}
	m.ok(m.do(&commandpb.TokenRevoke{Id: "t-db0"}))
	m.refused(errs.Unauthenticated, m.as("t-db0", lockPut("/leader", "a", 0)))
}

func TestTheKeysOfALeaseEndTogether(t *testing.T) {
	m := newShop(t).withLocks()
	m.ok(m.as("t-db0", &commandpb.LockGrant{Id: 7, Ttl: 20}))
	for _, put := range []*commandpb.LockTxn{lockPut("/leader", "a", 7), lockPut("/members/a", "up", 7), lockPut("/config", "old", 7), lockPut("/config", "new", 0)} {
		m.ok(m.as("t-db0", put))
	}
	changes := state.NewWatchSet()
	m.store.Read().Watch(changes).LockKey("db0", "/leader")
	expire := &commandpb.LockExpire{Leases: []*lockpb.Lease{{Namespace: "db0", Id: 7}}}
	m.refused(errs.PermissionDenied, m.do(expire))
	m.ok(m.lead(expire))
	m.unchanged(m.lead(expire))
	m.hasLockKeys("db0", "", "/config=new")
	if revision := m.store.Read().LockRevision("db0"); revision != 6 || !changes.Fired() {
		t.Errorf("the revision is %d, want 6; watchers were woken: %v", revision, changes.Fired())
	}
}

func TestARetryOfALockTransactionGetsItsFirstAnswer(t *testing.T) {
	m := newShop(t).withLocks()
	command := m.by("t-db0", lockCreate("/leader", "a", 0))
	first, restored := m.apply(command)[0].GetLock(), emptyMachine(t)
	m.restoreTo(restored)
	if again := restored.apply(command)[0].GetLock(); !first.GetSucceeded() || !proto.Equal(first, again) {
		t.Errorf("the answers are %v and %v", first, again)
	}
	restored.hasLockKeys("db0", "", "/leader=a")
}

func TestALockCannotFillTheState(t *testing.T) {
	m := newShop(withoutTwin{t}).withLocks()
	accepted := func(token string, command func(n int) proto.Message) int {
		for n := range 1000 {
			if result := m.as(token, command(n)); result.GetError() != nil {
				m.refused(errs.Exhausted, result)
				return n
			}
		}
		return 1000
	}
	big := strings.Repeat("x", 60<<10)
	got := []int{
		accepted("t-db0", func(n int) proto.Message { return lockPut(fmt.Sprint(n), "", 0) }),
		accepted("t-db1", func(n int) proto.Message { return lockPut(fmt.Sprint(n), big, 0) }),
		accepted("t-db1", func(n int) proto.Message { return &commandpb.LockGrant{Id: int64(n + 1), Ttl: 20} }),
		len(m.store.Read().LockChanges("db0")), len(m.store.Read().LockChanges("db1")),
	}
	if want := []int{256, 8, 64, 64, 4}; !slices.Equal(got, want) {
		t.Errorf("keys, large keys, leases, changes and large changes: %v, want %v", got, want)
	}
	m.ok(m.as("t-db0", lockPut("0", "a full namespace can still change its keys", 0)))

	m.fsm.MaxState = 1
	if err := m.fsm.Check(m.by("t-db0", lockPut("0", "a", 0)), m.now); err != nil {
		t.Errorf("a full cluster takes the lock away: %v", err)
	}
}

func TestARecoveryReleasesAllLocks(t *testing.T) {
	m := newShop(t).withLocks()
	m.ok(m.as("t-db0", &commandpb.LockGrant{Id: 7, Ttl: 20}))
	m.ok(m.as("t-db0", lockPut("/leader", "a", 7)))
	m.ok(m.as("t-db0", lockPut("/initialize", "1", 0)))
	m.ok(m.lead(&commandpb.Recover{Epoch: "later", Node: &clusterpb.Node{Id: "n1", Name: "one"}}))
	m.hasLockKeys("db0", "", "/initialize=1")
	m.refused(errs.NotFound, m.as("t-db0", lockPut("/leader", "a", 7)))
}

func TestEndingALeaseDeletesOnlyItsKeys(t *testing.T) {
	for name, end := range map[string]func(*machine) *commandpb.Result{
		"by its member": func(m *machine) *commandpb.Result { return m.as("t-db0", &commandpb.LockRevoke{Id: 1}) },
		"by a runner": func(m *machine) *commandpb.Result {
			return m.as(runnerToken, &commandpb.DatabaseRelease{Id: "db0", Lease: 1})
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newShop(t).withLocks()
			for _, token := range []string{"t-db0", "t-db1"} {
				m.ok(m.as(token, &commandpb.LockGrant{Id: 1, Ttl: 20}))
				m.ok(m.as(token, &commandpb.LockGrant{Id: 2, Ttl: 20}))
				m.ok(m.as(token, lockPut("/leader", "a", 1)))
				m.ok(m.as(token, lockPut("/member", "b", 2)))
			}
			m.ok(end(m))
			m.hasLockKeys("db0", "", "/member=b")
			m.hasLockKeys("db1", "", "/leader=a", "/member=b")
			m.refused(errs.NotFound, m.as("t-db0", &commandpb.LockRevoke{Id: 1}))
			m.unchanged(m.as(runnerToken, &commandpb.DatabaseRelease{Id: "db0", Lease: 1}))
		})
	}
}
