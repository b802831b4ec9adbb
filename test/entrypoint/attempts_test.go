package entrypoint

import (
	"fmt"
	"sync"
	"testing"
	"time"
)

// attempts records when connections are opened in a network.
type attempts struct {
	mu sync.Mutex
	at []time.Time
}

// enoughAttempts is how many gaps between attempts are looked at.
const enoughAttempts = 4

// counter names a counter of the kernel, see network.counter.
type counter struct{ protocol, name string }

var (
	connections = counter{"Tcp", "ActiveOpens"}
	datagrams   = counter{"Udp", "OutDatagrams"}
)

// watch records attempts until the test ends. Each attempt increases the counter by per.
// Their times are as exact as the interval at which the counter is read.
func watch(t *testing.T, n *network, of counter, per int, interval time.Duration) *attempts {
	w := &attempts{}
	stop := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for seen := 0; ; {
			select {
			case <-stop:
				return
			case <-tick.C:
			}
			now := n.counter(of)
			w.mu.Lock()
			for ; seen < now; seen++ {
				if seen%per == 0 {
					w.at = append(w.at, time.Now())
				}
			}
			w.mu.Unlock()
		}
	})
	t.Cleanup(func() {
		close(stop)
		watching.Wait()
	})
	return w
}

// await waits until there were n attempts.
func (w *attempts) await(p *program, n int) {
	p.t.Helper()
	p.until(fmt.Sprintf("%d attempts", n), func() bool { return len(w.times()) >= n })
}

// times returns when each attempt began.
func (w *attempts) times() []time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.at[:len(w.at):len(w.at)]
}

// gaps returns the times between the first attempts.
func (w *attempts) gaps() []time.Duration {
	var gaps []time.Duration
	at := w.times()
	for i := 1; i <= enoughAttempts && i < len(at); i++ {
		gaps = append(gaps, at[i].Sub(at[i-1]).Round(time.Millisecond))
	}
	return gaps
}
