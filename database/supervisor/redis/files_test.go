package redis

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"waypoint/database/supervisor"
	"waypoint/test/must"
)

const someID, otherID = "0f5ad5a0c3b7e1d2f4a6b8c9d0e1f2a3b4c5d6e7", "8371b4fb1155b71f4a04d3e1bc3e18c4a990aeeb"

func TestPositionsGrowAlthoughOffsetsBeginAgain(t *testing.T) {
	first := position{}.ofPrimary(4, &info{replicationID: someID, offset: 9000}, 1000)
	later := first.ofPrimary(4, &info{replicationID: someID, offset: 9001}, 1001)
	restarted := later.ofPrimary(4, &info{replicationID: otherID, offset: 1}, 0) // the clock was set back
	lostItsCount := position{}.ofPrimary(4, &info{replicationID: someID}, 1060)
	promoted := position{}.ofPrimary(5, &info{replicationID: someID}, 0)
	all := []position{first, later, restarted, lostItsCount, promoted}
	for i := 1; i < len(all); i++ {
		if !all[i-1].known() || all[i].compare(all[i-1]) <= 0 {
			t.Errorf("%+v is not newer than %+v", all[i], all[i-1])
		}
	}
}

func TestAReplicaTakesItsRunFromThePrimary(t *testing.T) {
	old, current := position{4, 1, 9000, someID}, position{4, 2, 5, otherID}
	beyondOld := position{4, 2, 0, laterRun}
	redis := &info{follows: 2, replicationID: otherID, offset: 7}
	for name, c := range map[string]struct {
		before position
		peers  map[int]disk
		want   position
	}{
		"it knows the run":                         {current, nil, position{4, 2, 7, otherID}},
		"it learns the run":                        {old, map[int]disk{2: {position: current}}, position{4, 2, 7, otherID}},
		"the primary has not answered":             {old, map[int]disk{}, beyondOld},
		"the primary has not recorded the run yet": {old, map[int]disk{2: {position: position{4, 1, 9500, someID}}}, beyondOld},
		"it counts only one later run":             {beyondOld, nil, beyondOld},
		"the primary runs the scripts":             {old, map[int]disk{2: {synced: true}}, position{}},
	} {
		if got := c.before.ofReplica(redis, c.peers); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestClocksCountOnlyBesideTheScripts(t *testing.T) {
	current := disk{position: position{4, 2, 5, otherID}, syncedAt: time.Unix(1000, 0)}
	clockAhead := disk{position: position{4, 1, 9000, someID}, syncedAt: time.Unix(2000, 0)}
	if clockAhead.isNewerThan(current) || !current.isNewerThan(clockAhead) {
		t.Error("a clock has decided")
	}
	ofScripts := disk{syncedAt: time.Unix(2000, 0)}
	if !ofScripts.isNewerThan(current) || current.isNewerThan(ofScripts) {
		t.Error("the scripts would decide otherwise")
	}
}

func TestTheDiskKeepsTheLastPosition(t *testing.T) {
	dir := t.TempDir()
	must.NoError(t, writeReplicated(dir))
	for _, at := range []position{{}, {4, 2, 123456789, someID}, {4, 3, 0, laterRun}, {5, 3, 1, otherID}, {}} {
		must.NoError(t, writeSynced(dir, at))
		got, err := readDisk(dir)
		if err != nil || !got.synced || !got.replicated || got.position != at {
			t.Errorf("got %+v, %v; want %+v", got, err, at)
		}
	}
}

func FuzzOnlyWholePositionsAreRead(f *testing.F) {
	whole := position{4, 2, 5, someID}.text()
	for _, text := range []string{"", whole, whole[:70], strings.Repeat("\x00", len(whole))} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if got := parsePosition(text); got != (position{}) && got.text() != text {
			t.Errorf("%q: got %+v", text, got)
		}
	})
}

func TestParseInfo(t *testing.T) {
	const idle = "loading:0\r\naof_rewrite_in_progress:0\r\naof_rewrite_scheduled:0\r\n"
	for text, want := range map[string]info{
		idle + "# Replication\r\nrole:master\r\nconnected_slaves:2\r\nmin_slaves_good_slaves:1\r\n" +
			"slave0:ip=127.0.0.1,port=7003,state=wait_bgsave,offset=0,lag=0\r\nslave1:ip=127.0.0.1,port=7002,state=online,offset=90,lag=1\r\n" +
			"master_replid:" + someID + "\r\nmaster_repl_offset:100\r\n": {
			primary: true, requiresReplica: true, replicas: map[int]int64{2: 90}, replicationID: someID, offset: 100,
		},
		idle + "role:slave\r\nmaster_port:7003\r\nmaster_link_status:up\r\nmaster_sync_in_progress:0\r\nslave_priority:100\r\n": {
			follows: 3, linkUp: true, eligible: true, replicas: map[int]int64{},
		},
		"loading:1\r\naof_rewrite_in_progress:0\r\naof_rewrite_scheduled:1\r\nrole:slave\r\nmaster_port:7001\r\n" +
			"master_link_status:down\r\nmaster_sync_in_progress:1\r\nslave_priority:0\r\n": {
			loading: true, rewriting: true, follows: 1, copying: true, replicas: map[int]int64{},
		},
	} {
		if got := parseInfo(text); !reflect.DeepEqual(*got, want) {
			t.Errorf("%q:\n got %+v\nwant %+v", text, *got, want)
		}
	}
}

func TestASwitchoverWaitsForAllReplicas(t *testing.T) {
	for _, c := range []struct {
		replicas map[int]int64
		want     bool
	}{{nil, false}, {map[int]int64{2: 100}, true}, {map[int]int64{2: 101, 3: 99}, false}} {
		if got := replicasHave(&info{replicas: c.replicas}, 100); got != c.want {
			t.Errorf("%v: got %t", c.replicas, got)
		}
	}
}

// The IDs are those that release 0.2 has made with sha1sum.
func TestSentinelKeepsItsDecisionsAndItsID(t *testing.T) {
	const previous = `sentinel monitor db 127.0.0.1 7003 2
sentinel auth-pass db old
sentinel config-epoch db 4
sentinel leader-epoch db 5
sentinel known-sentinel db 10.0.0.9 7011 stranger
sentinel current-epoch 5
`
	const want = `port 7012
sentinel myid 9ddcba9c58e260e7bd3c5400174e125cf80210d9
sentinel monitor db 127.0.0.1 7003 2
common
sentinel config-epoch db 4
sentinel leader-epoch db 5
sentinel current-epoch 5
sentinel known-replica db 127.0.0.1 7001
sentinel known-sentinel db 127.0.0.1 7011 64dd1e09da2adbb473f220d0911d6aa1988365dc
sentinel known-replica db 127.0.0.1 7002
sentinel known-sentinel db 127.0.0.1 7013 bd4d5d197915e91c6c212a44a39520248c8883b8
`
	if got := (identity{databaseID: "ID", number: 2}).sentinelConfig("common\n", previous); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// The volume does not exist here, so any access to it would fail.
func TestAMemberThatServesNeverWaitsForItsDisk(t *testing.T) {
	m := &member{state: state{serving: on}, disk: disk{synced: true, replicated: true}}
	at := position{4, 2, 5, someID}
	must.NoError(t, m.performAll(t.Context(), []action{{kind: markReplicated}, {kind: markSynced, position: at}}))
	if got := m.unwritten.Load(); got == nil || *got != at {
		t.Errorf("the position for the writer is %v", got)
	}
}

func TestOnlyAMemberWithSomethingToFenceEndsSoonIfItHangs(t *testing.T) {
	replicated := disk{synced: true, replicated: true}
	for name, c := range map[string]struct {
		member *member
		want   time.Duration
	}{
		"a primary":               {&member{state: state{serving: on}, disk: replicated}, supervisor.HangLimit},
		"a failed command":        {&member{lastRound: roundResult{failure: "timeout"}, disk: replicated}, supervisor.HangLimit},
		"a replica":               {&member{state: state{eligible: on}, disk: replicated}, supervisor.SlowHangLimit},
		"a primary that is alone": {&member{state: state{serving: on}, disk: disk{synced: true}}, supervisor.SlowHangLimit},
	} {
		if got := c.member.hangLimit(); got != c.want {
			t.Errorf("%s: got %s", name, got)
		}
	}
}
