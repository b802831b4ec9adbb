package main

import (
	"cmp"
	"sync"
	"sync/atomic"
)

// parallel calls do for each number below count, in that many workers. A worker ends at its first
// error; one of these is returned.
func parallel(workers, count int, do func(i int) error) error {
	var next atomic.Int64
	var group sync.WaitGroup
	failed := make([]error, workers)
	for w := range workers {
		group.Go(func() {
			for failed[w] == nil {
				i := int(next.Add(1)) - 1
				if i >= count {
					return
				}
				failed[w] = do(i)
			}
		})
	}
	group.Wait()
	return cmp.Or(failed...)
}
