package task

// Wake wakes the goroutine that receives from a channel of capacity 1. It never blocks: calls that come before that
// goroutine has looked count as one.
func Wake(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// IsClosed reports without blocking whether a channel, to which nothing is ever sent, has been closed.
func IsClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}
