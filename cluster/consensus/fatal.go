package consensus

import "sync"

// Fatal records an error that this node's process must not survive, such as a failed fsync,
// and wakes the goroutines that wait on Done.
type Fatal struct {
	onFatal func(error)

	once sync.Once
	done chan struct{}
	err  error
}

func newFatal(onFatal func(error)) *Fatal {
	return &Fatal{onFatal: onFatal, done: make(chan struct{})}
}

// Report ends the node with err. Only the first report counts.
func (f *Fatal) Report(err error) {
	f.once.Do(func() {
		f.err = err
		close(f.done)
		f.onFatal(err)
	})
}

// Done returns a channel that is closed at the first report.
func (f *Fatal) Done() <-chan struct{} { return f.done }

// Err returns the error that was reported, nil if there is none.
func (f *Fatal) Err() error {
	select {
	case <-f.done:
		return f.err
	default:
		return nil
	}
}
