package attach

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"waypoint/test/must"
)

// fakeStream is a stream that was opened at a certain time.
type fakeStream struct{ opened time.Time }

func (*fakeStream) End(error)           {}
func (*fakeStream) Idle() time.Duration { return 0 }
func (s *fakeStream) Opened() time.Time { return s.opened }

func TestStreamsThatStayAreAskedAgainLater(t *testing.T) {
	since := time.Now()
	streams := NewStreams[*fakeStream]()
	add := func(id string, opened time.Time) *fakeStream {
		s := &fakeStream{opened}
		must.NoError(t, streams.Put(id, s))
		return s
	}
	var first []string // of the servers that each was offered
	asked := func(since, now time.Time, servers ...string) int {
		first = nil
		streams.MoveAway(since, now, moveRetry, servers, func(_ *fakeStream, servers []string) { first = append(first, servers[0]) })
		return len(first)
	}
	for i := range 4 {
		add(fmt.Sprint("old", i), since.Add(-time.Hour))
	}
	if n := asked(since, since); n != 0 {
		t.Errorf("%d asked although there is no other server", n)
	}
	if n := asked(since, since, "b", "c"); n != 4 || !slices.Equal(first, []string{"b", "c", "b", "c"}) || !streams.Moving() {
		t.Errorf("%d asked to move to %q", n, first)
	}
	back := add("old0", since.Add(time.Second)) // it reached no other node
	if n := asked(since, since.Add(29*time.Second), "b"); n != 0 {
		t.Errorf("%d asked again too early", n)
	}
	if n := asked(since, since.Add(30*time.Second), "b"); n != 3 {
		t.Errorf("%d asked again, want 3", n)
	}
	if n := asked(since, since.Add(31*time.Second), "b"); n != 1 {
		t.Errorf("%d of those that came back asked, want 1", n)
	}
	if n := asked(time.Time{}, since.Add(time.Hour), "b"); n != 0 || streams.Moving() || streams.Get("old0") != back {
		t.Errorf("%d asked after the drain was canceled", n)
	}
}

func TestMovesArePaced(t *testing.T) {
	since := time.Now()
	streams := NewStreams[*fakeStream]()
	for i := range 1000 {
		must.NoError(t, streams.Put(fmt.Sprint(i), &fakeStream{since.Add(-time.Hour)}))
	}
	total, rounds := 0, 0
	for total < 1000 && rounds < 10 {
		rounds++
		streams.MoveAway(since, since.Add(time.Duration(rounds)*time.Second), moveRetry, []string{"b"}, func(*fakeStream, []string) { total++ })
	}
	if total != 1000 || rounds != 4 {
		t.Errorf("%d asked in %d rounds", total, rounds)
	}
}
