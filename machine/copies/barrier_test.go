package copies

import (
	"cmp"
	"context"
	"io"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"waypoint/api/linkpb"
)

func TestACopyStoresAllRoundsOfABatchOrNone(t *testing.T) {
	for seed := range uint64(1000) {
		random := rand.New(rand.NewPCG(seed, 0))
		batch := &linkpb.Batch{Id: "batch", Size: 2 + random.Uint32N(3)}
		lostAt := random.Uint32N(2 * batch.GetSize()) // the round during which the writer is lost, if there is one
		ctx, loseWriter := context.WithCancel(t.Context())
		var all barriers
		var stored atomic.Uint32
		var calls sync.WaitGroup
		for i := range batch.GetSize() {
			stream := strings.Repeat("x", 1+random.IntN(100_000))
			save := func(ctx context.Context, in io.Reader) error {
				if i == lostAt {
					calls.Go(loseWriter)
				}
				_, err := io.CopyN(io.Discard, in, int64(len(stream)))
				loseWriter()
				return cmp.Or(err, ctx.Err())
			}
			calls.Go(func() {
				if all.hold(ctx, batch, strings.NewReader(stream), save) == nil {
					stored.Add(1)
				}
			})
		}
		calls.Wait()
		loseWriter()
		isLost := stored.Load() == 0 && lostAt < batch.GetSize()
		if (stored.Load() != batch.GetSize() && !isLost) || len(all.byID) > 0 {
			t.Fatalf("seed %d: %d rounds of %v are stored, and %d barriers are left", seed, stored.Load(), batch, len(all.byID))
		}
	}
}
