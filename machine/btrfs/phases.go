package btrfs

import "sync"

// Snapshots that are taken at the same time share a commit. But the kernel makes a deletion wait for the commits of all
// earlier snapshots, and all later snapshots for that deletion. With many busy volumes, each deletion would thus cost a
// commit. So a store alternates: it takes all snapshots that wait, and then makes all deletions that wait.

type phase int

const (
	snapshotPhase phase = iota
	deletionPhase
)

func (p phase) other() phase { return snapshotPhase + deletionPhase - p }

// phases lets only calls of the same phase run together, and lets no phase starve. The zero value is ready for use.
type phases struct {
	mu      sync.Mutex
	current phase
	active  int                // the calls of the current phase that have not ended
	waiting [2][]chan struct{} // by phase
}

// enter waits until a call may begin. The returned function notes its end. A call must not enter again.
func (p *phases) enter(wanted phase) (leave func()) {
	admitted := make(chan struct{})
	p.mu.Lock()
	p.waiting[wanted] = append(p.waiting[wanted], admitted)
	p.admit()
	p.mu.Unlock()
	<-admitted
	return p.leave
}

func (p *phases) leave() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.active--
	p.admit()
}

// admit begins the calls that may begin. The caller holds mu.
func (p *phases) admit() {
	if len(p.waiting[p.current.other()]) > 0 {
		if p.active > 0 {
			return
		}
		p.current = p.current.other()
	}
	for _, admitted := range p.waiting[p.current] {
		p.active++
		close(admitted)
	}
	p.waiting[p.current] = nil
}
