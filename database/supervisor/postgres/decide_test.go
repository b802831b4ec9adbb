package postgres

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

const second = time.Second

func kinds(actions []action) (list []actionKind) {
	for _, a := range actions {
		list = append(list, a.kind)
	}
	return list
}

func TestDecidePatroni(t *testing.T) {
	for name, c := range map[string]struct {
		o       patroniObservation
		aliveAt time.Duration
		want    []actionKind
	}{
		"a replica is left alone":             {patroniObservation{now: 60 * second}, 60 * second, nil},
		"renewals excuse a silent API":        {patroniObservation{now: 60 * second, primary: true, renewed: true}, 60 * second, nil},
		"a live API excuses missing renewals": {patroniObservation{now: 60 * second, primary: true, live: true}, 60 * second, nil},
		"a short silence":                     {patroniObservation{now: 9 * second, primary: true}, 0, nil},
		"an only member that is slow":         {patroniObservation{now: 600 * second, primary: true, only: true}, 0, nil},
		"an only member that hangs":           {patroniObservation{now: 900 * second, primary: true, only: true}, 0, []actionKind{stopPostgres, endMember}},
		"a long silence":                      {patroniObservation{now: 10 * second, primary: true}, 0, []actionKind{stopPostgres, endMember}},
	} {
		s, actions := decidePatroni(patroniState{}, c.o)
		if s.aliveAt != c.aliveAt || !slices.Equal(kinds(actions), c.want) {
			t.Errorf("%s: got %+v and %+v", name, s, actions)
		}
	}
}

func TestDecideLock(t *testing.T) {
	before := lockState{stamp: 1000, contactAt: 100 * second, askedAt: 112 * second}
	for name, c := range map[string]struct {
		now       time.Duration
		contact   *contact
		alone     bool
		contactAt time.Duration
		stops     bool
	}{
		"no answer, or no primary":              {200 * second, nil, true, 100 * second, false},
		"not overdue yet":                       {113 * second, &contact{1000, 13 * second}, true, 100 * second, false},
		"overdue and alone":                     {114 * second, &contact{1000, 14 * second}, true, 100 * second, true},
		"overdue, but the replica streams":      {200 * second, &contact{1000, 100 * second}, false, 100 * second, false},
		"a new contact":                         {114 * second, &contact{1013, second}, true, 113 * second, false},
		"the clock was set back":                {114 * second, &contact{1000, -time.Hour}, true, 100 * second, true},
		"the clock was set forward":             {113 * second, &contact{1000, time.Hour}, true, 100 * second, false},
		"a new contact, then the clock was set": {114 * second, &contact{1013, time.Hour}, true, 112 * second, false},
		"a new stamp that is old already":       {130 * second, &contact{1013, 17 * second}, true, 113 * second, true},
	} {
		s, actions := decideLock(before, lockObservation{now: c.now, contact: c.contact, alone: c.alone})
		if s.contactAt != c.contactAt || slices.Contains(kinds(actions), stopPostgres) != c.stops {
			t.Errorf("%s: got %+v and %+v", name, s, actions)
		}
	}
}

func TestDecideDisk(t *testing.T) {
	for name, c := range map[string]struct {
		before, after bool // handedOver
		o             diskObservation
		want          []actionKind
	}{
		"enough room":         {false, false, diskObservation{minFreeBytes, true}, nil},
		"full":                {false, true, diskObservation{minFreeBytes - 1, true}, []actionKind{switchOver}},
		"nobody to take over": {false, false, diskObservation{0, false}, nil},
		"the role came back":  {true, true, diskObservation{0, true}, nil},
		"there is room again": {true, false, diskObservation{minFreeBytes, false}, nil},
	} {
		s, actions := decideDisk(diskState{c.before}, c.o)
		if s.handedOver != c.after || !slices.Equal(kinds(actions), c.want) {
			t.Errorf("%s: got %+v and %+v", name, s, actions)
		}
	}
}

// lockTTL is "ttl" in Patroni's configuration.
const lockTTL = 20 * second

func drawDuration(t *rapid.T, label string, from, to time.Duration) time.Duration {
	return time.Duration(rapid.Int64Range(int64(from), int64(to)).Draw(t, label))
}

func TestAPrimaryWhosePatroniHangsEndsBeforeItsLockExpires(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		hangsAt := drawDuration(t, "hangs at", 0, time.Minute)
		var s patroniState
		for last := time.Duration(0); last < hangsAt+lockTTL; {
			now := last + watchEvery
			o := patroniObservation{primary: true, renewed: last < hangsAt && rapid.Bool().Draw(t, "renewed")}
			o.live = now < hangsAt && !o.renewed
			if !o.renewed {
				now += drawDuration(t, "call", 0, apiTimeout)
			}
			o.now = now
			var actions []action
			if s, actions = decidePatroni(s, o); len(actions) > 0 {
				if now < hangsAt || now >= hangsAt+lockTTL {
					t.Fatalf("Patroni hangs at %s, and the member ends at %s", hangsAt, now)
				}
				return
			}
			last = now
		}
		t.Fatal("the member has outlived its lock")
	})
}

func TestAPrimaryThatIsCutOffStopsBeforeItsLockExpiresWhateverTheWallClockSays(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		cutAt := drawDuration(t, "cut at", 0, time.Minute).Truncate(2 * second) // Patroni has its contacts every 2 s
		var s lockState
		for now := time.Duration(0); now < cutAt+lockTTL; {
			now += watchEvery + drawDuration(t, "call", 0, second)
			contactAt := min(now, cutAt).Truncate(2 * second)
			clockError := rapid.SampledFrom([]time.Duration{0, 0, -time.Hour, time.Hour}).Draw(t, "error of the clock")
			seen := &contact{stamp: 1e9 + int64(contactAt/second), age: now - contactAt + clockError}
			var actions []action
			if s, actions = decideLock(s, lockObservation{now: now, contact: seen, alone: true}); len(actions) > 0 {
				if now < cutAt+lockTTL/2 || now > cutAt+lockTTL {
					t.Fatalf("the last contact is at %s, and the primary stops at %s", cutAt, now)
				}
				return
			}
		}
		t.Fatal("the primary has outlived its lock")
	})
}

func TestAFullDiskCausesOneSwitchover(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var s diskState
		switchovers := 0
		for range 50 {
			o := diskObservation{
				freeBytes: rapid.SampledFrom([]uint64{0, 1 << 20, 1 << 30}).Draw(t, "free"),
				successor: rapid.Bool().Draw(t, "successor"),
			}
			var actions []action
			s, actions = decideDisk(s, o)
			switchovers += len(actions)
			full := o.freeBytes < minFreeBytes
			if switchovers > 1 || len(actions) > 0 && !(full && o.successor) || full && o.successor && switchovers == 0 {
				t.Fatalf("%+v: %d switchovers, now %+v", o, switchovers, actions)
			}
			if !full {
				switchovers = 0
			}
		}
	})
}
