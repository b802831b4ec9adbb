package child

import (
	"fmt"
	"slices"
	"time"

	"waypoint/entrypoint/files"
	"waypoint/internal/task"
)

const (
	fileCloseWait    = 200 * time.Millisecond // how long a write in progress may delay the exit
	fileSaveWait     = 3 * time.Second        // how long saving the app's changes to kept files may delay it
	fileSaveInterval = 250 * time.Millisecond // the time between two checks for such changes
)

// fileUpdate asks for the files of some settings.
type fileUpdate struct {
	settings *settings
	rewrite  bool // write all files, not only changed ones: the child is about to start
	signal   bool // signal the child when the files are written
	failures []files.Failure
}

// missing reports whether a file is not there with its content.
func (u *fileUpdate) missing() bool {
	return slices.ContainsFunc(u.failures, func(f files.Failure) bool { return f.Missing })
}

// fileWriter writes configuration files in a goroutine of its own, because a
// network drive that hangs must not block the supervisor. One update is written
// at a time; of those that wait, only the newest is kept. All fields but set
// belong to the supervisor.
type fileWriter struct {
	set     *files.Set // belongs to the goroutine
	updates chan *fileUpdate
	done    chan *fileUpdate // what was written
	ended   chan struct{}    // closed when the goroutine has ended
	log     func(string)

	writing *fileUpdate // the update that the goroutine is writing, or nil
	next    *fileUpdate // the update that will be written next, or nil
	latest  *fileUpdate // the newer of writing and next
}

// newFileWriter returns a writer. Its goroutine starts with the first update,
// which an app without files never causes.
func newFileWriter(set *files.Set, log func(string)) *fileWriter {
	return &fileWriter{set: set, done: make(chan *fileUpdate, 1), ended: make(chan struct{}), log: log}
}

// update requests an update. It returns false if there is nothing to write and
// never was.
func (w *fileWriter) update(u *fileUpdate) bool {
	if w.updates == nil {
		if len(u.settings.files) == 0 {
			return false
		}
		w.updates = make(chan *fileUpdate, 1)
		go w.run()
	}
	w.latest = u
	if w.writing == nil {
		w.send(u)
		return true
	}
	if w.next != nil {
		u.rewrite = u.rewrite || w.next.rewrite
	}
	w.next = u
	return true
}

// send never blocks: the goroutine is idle.
func (w *fileWriter) send(u *fileUpdate) {
	w.writing = u
	w.updates <- u
}

// finished records that an update was written, and starts the next one. It returns true if no other update was
// waiting.
func (w *fileWriter) finished() bool {
	w.writing = nil
	if next := w.next; next != nil {
		w.next = nil
		w.send(next)
		return false
	}
	w.latest = nil
	return true
}

// signalPending reports whether the child will be signaled for these settings
// when their files are written.
func (w *fileWriter) signalPending(settings *settings) bool {
	return w.latest != nil && w.latest.signal && w.latest.settings.equal(settings)
}

// close ends the goroutine. It waits up to limit for a write in progress, so
// that no temporary file is left behind.
func (w *fileWriter) close(limit time.Duration) {
	if w.updates == nil {
		return
	}
	close(w.updates)
	if w.set.KeepsFiles() {
		limit = fileSaveWait
	}
	select {
	case <-w.ended:
	case <-time.After(limit):
	}
}

func (w *fileWriter) run() {
	defer close(w.ended)
	var ticks <-chan time.Time
	if w.set.KeepsFiles() {
		ticks = time.Tick(fileSaveInterval)
	}
	hasFailed := false
	save := func(isRunning bool) {
		err := task.Protect(func() error { return w.set.Save(isRunning) })
		if err != nil && !hasFailed {
			w.log("configuration file: " + err.Error())
		}
		hasFailed = err != nil
	}
	for {
		select {
		case <-ticks:
			save(true)
		case u, isOpen := <-w.updates:
			if !isOpen {
				save(false)
				return
			}
			w.write(u)
		}
	}
}

func (w *fileWriter) write(u *fileUpdate) {
	err := task.Protect(func() error {
		u.failures = w.set.Update(u.settings.files, u.rewrite)
		return nil
	})
	if err != nil {
		u.failures = append(u.failures, files.Failure{
			Path:    "all",
			Err:     fmt.Errorf("write files: %w", err),
			Missing: true,
		})
	}
	w.done <- u
}
