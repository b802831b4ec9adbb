package consensus

import (
	"context"
	"errors"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"waypoint/errs"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

func TestReadersShareAReadIndexButNeverAnOldOne(t *testing.T) {
	t.Parallel()
	asked, answer := make(chan struct{}), make(chan uint64)
	b := newReadIndexBatcher(func(context.Context) (readIndex, error) {
		asked <- struct{}{}
		return readIndex{"e", <-answer}, nil
	})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- b.run(ctx) }()

	got := make(chan uint64, 4)
	call := func() {
		m, err := b.get(t.Context())
		if err != nil {
			t.Error(err)
		}
		got <- m.index
	}
	go call()
	<-asked // the first request is in flight: later readers wait for the next
	late := 3
	for range late {
		go call()
	}
	wait.For(t, 10*time.Second, "the late readers", func() bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		return b.next != nil
	})
	answer <- 1
	if first := <-got; first != 1 {
		t.Errorf("the first reader got %d", first)
	}
	for done := 0; done < late; {
		select {
		case <-asked:
			answer <- 2
		case n := <-got:
			done++
			if n != 2 {
				t.Errorf("a late reader got the answer of request %d", n)
			}
		}
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	if _, err := b.get(t.Context()); !errors.Is(err, errShutdown) {
		t.Errorf("after the end: %v", err)
	}
}

func TestQueuedCommandsAreBatchedWithinBounds(t *testing.T) {
	t.Parallel()
	q := newQueue()
	for i := range 10 {
		must.NoError(t, q.put(t.Context(), &proposal{size: i}))
	}
	var sizes []int
	for _, tt := range []struct{ count, bytes, want int }{
		{4, 100, 4},  // 0 1 2 3
		{100, 10, 2}, // 4 5, as 6 does not fit
		{100, 10, 1}, // 6
		{100, 3, 1},  // 7 alone is too large, and goes alone
		{100, 100, 2},
	} {
		batch := q.batch(t.Context(), tt.count, tt.bytes)
		if len(batch) != tt.want {
			t.Errorf("batched %d within %d and %d bytes, want %d", len(batch), tt.count, tt.bytes, tt.want)
		}
		for _, p := range batch {
			sizes = append(sizes, p.size)
		}
	}
	for i, size := range sizes {
		if i != size {
			t.Fatalf("the order is %v", sizes)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if batch := q.batch(ctx, 1, 1); batch != nil {
		t.Errorf("a batch of %v from nothing", batch)
	}
}
func TestALeaderThatRefusesThisNodeDoesNotRefuseTheCommand(t *testing.T) {
	t.Parallel()
	for _, refusal := range []error{
		errs.New(errs.Unauthenticated, "you are not a member"),
		errs.New(errs.PermissionDenied, "you may not"),
		errs.New(errs.Unavailable, "I do not lead"),
	} {
		if err := forwardError(errs.ToStatus(refusal)); errs.KindOf(err) != errs.Unavailable {
			t.Errorf("%v becomes %v, want the client to try another node", refusal, err)
		}
	}
	if err := forwardError(status.Error(codes.Unavailable, "the connection broke")); errs.KindOf(err) != errs.OutcomeUnknown {
		t.Errorf("a broken connection becomes %v", err)
	}
}
