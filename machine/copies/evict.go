package copies

import (
	"context"
	"maps"
	"slices"
	"time"

	"waypoint/api/copiespb"
	"waypoint/internal/task"
	"waypoint/machine/btrfs"
)

const (
	// evictInterval is about the time between two looks at the store. In it, a tight store loses its old rounds, which
	// may be room enough.
	evictInterval = trimDelay + 2*time.Second
	// cleanTime is how long the kernel gets to free deleted rounds.
	cleanTime = time.Minute
	// refusedTime is how long a snapshot is passed over after the cluster has found it in use.
	refusedTime = time.Minute
	// A snapshot stays if it holds less than one part in negligibleShare of the store.
	negligibleShare = 1000
	// A store is exhausted when one part in exhaustedShare of its reserve is left. Volumes that grow were stopped long
	// before, so backups are what fills it.
	exhaustedShare = 4
)

// evictor asks the cluster to delete automatic snapshots while the machine's store is filling up.
type evictor struct {
	service   *Service
	refusedAt map[string]time.Time // by the ID of a snapshot
	named     rounds               // of all volumes, at the last look
	freedAt   time.Time            // when one of these was last found deleted
}

// candidate is a snapshot that could be evicted.
type candidate struct {
	holder   *holder
	snapshot *copiespb.Snapshot
	held     btrfs.Held
	// fillsStore is true if its volume has been stopped for filling the store, or has a round that does not fit.
	fillsStore bool
}

func (s *Service) evictSnapshots(ctx context.Context) error {
	if !s.own.await(ctx, func(o *own) bool { return o.store != nil }) {
		return ctx.Err()
	}
	e := &evictor{service: s, refusedAt: map[string]time.Time{}}
	wasShort := false
	for task.Sleep(ctx, evictInterval+btrfs.UntilNextLook()) == nil {
		isShort := max(e.shortage(), e.cacheShortage()) > 0
		if isShort && wasShort {
			e.makeRoom(ctx)
		}
		wasShort = isShort
	}
	return ctx.Err()
}

// shortage returns how many bytes the store should free. That is none if a snapshot has just been deleted, for a user or
// for another machine, because its room is still to come.
func (e *evictor) shortage() uint64 {
	c := e.service.cluster.get()
	var all []round
	for _, v := range c.volumes {
		all = append(all, namedRounds(v)...)
	}
	before := e.named
	e.named = newRounds(all...)
	if !slices.Equal(before, e.named) && len(before.without(e.named)) > 0 {
		e.freedAt = time.Now()
	}
	if time.Since(e.freedAt) < evictInterval {
		return 0
	}
	shortage := e.service.own.get().store.Usage().Excess()
	for _, r := range c.receivers {
		if e.overflows(r) {
			shortage = max(shortage, 1)
		}
	}
	return shortage
}

// cacheShortage is like shortage, for the cached snapshots, which go earlier.
func (e *evictor) cacheShortage() uint64 {
	for _, v := range e.service.cluster.get().volumes {
		if slices.ContainsFunc(v.GetSnapshots(), isCached) && time.Since(e.freedAt) >= evictInterval {
			return e.service.own.get().store.Usage().CacheExcess()
		}
	}
	return 0
}

func isCached(s *copiespb.Snapshot) bool { return s.GetKind() == copiespb.Snapshot_KIND_CACHE }

// due returns the candidates that should go now. No backup goes while a cached snapshot holds room.
func (e *evictor) due(candidates []candidate, room btrfs.Room) []candidate {
	cached := slices.DeleteFunc(slices.Clone(candidates), func(c candidate) bool { return !isCached(c.snapshot) })
	if len(cached) > 0 {
		return chooseOldest(cached, max(e.shortage(), e.cacheShortage()))
	}
	return choose(candidates, e.shortage(), room)
}

// overflows reports whether the last round of a receiver, which may be nil, did not fit. Such a round leaves nothing
// behind, so the usage does not show it.
func (e *evictor) overflows(r *receiver) bool {
	return r != nil && r.overflowAt.get().After(e.freedAt.Add(cleanTime))
}

// fillsStore reports whether a volume is the reason why this store is short of room.
func (e *evictor) fillsStore(v *copiespb.Volume) bool {
	isStopped := v.Shortage().IsFull() && v.Shortage().GetOfStore()
	return isStopped || e.overflows(e.service.cluster.get().receivers[v.GetId()])
}

// makeRoom evicts as many snapshots as the store needs.
func (e *evictor) makeRoom(ctx context.Context) {
	maps.DeleteFunc(e.refusedAt, func(_ string, at time.Time) bool { return time.Since(at) > refusedTime })
	store := e.service.own.get().store
	began := time.Now()
	var candidates []candidate
	for _, h := range e.holders() {
		found, err := e.candidates(ctx, store, h)
		h.warn(ctx, "failed to measure the snapshots", err)
		candidates = append(candidates, found...)
	}
	if len(e.due(candidates, store.Room())) == 0 {
		_ = task.Sleep(ctx, snapshotShare*time.Since(began))
		return
	}
	cleaning, cancel := context.WithTimeout(ctx, cleanTime)
	defer cancel()
	candidates[0].holder.warn(ctx, "failed to wait for the room of deleted rounds", store.AwaitCleaner(cleaning))
	ids := map[*holder][]string{}
	for _, c := range e.due(candidates, store.Room()) {
		ids[c.holder] = append(ids[c.holder], c.snapshot.GetId())
	}
	for h := range ids {
		e.request(ctx, h, ids[h])
	}
}

// holders returns the holders that write or receive.
func (e *evictor) holders() map[string]*holder {
	c := e.service.cluster.get()
	holders := map[string]*holder{}
	for id := range c.volumes {
		if w := c.writers[id]; w != nil {
			holders[id] = w.holder
		} else if r := c.receivers[id]; r != nil {
			holders[id] = r.holder
		}
	}
	return holders
}

// candidates returns the snapshots of a volume that may be evicted, and that hold room which nothing else holds.
func (e *evictor) candidates(ctx context.Context, store *btrfs.Store, h *holder) ([]candidate, error) {
	files := store.Volume(h.id)
	if err := files.ApplyLog(); err != nil {
		return nil, err
	}
	stored, err := storedRounds(files)
	if err != nil {
		return nil, err
	}
	var snapshots []*copiespb.Snapshot
	var evictable, protected rounds
	v := h.volume()
	for _, s := range v.GetSnapshots() {
		r := roundOf(s.GetRound())
		if mayEvict(v, s) && stored.has(r) && e.refusedAt[s.GetId()].IsZero() {
			snapshots = append(snapshots, s)
			evictable = evictable.with(r)
		} else {
			protected = protected.with(r)
		}
	}
	if len(snapshots) == 0 {
		return nil, nil
	}
	staying := []string{files.SnapshotPath(stored.newest().name())}
	for _, name := range stored.without(evictable).with(protected...).names() {
		staying = append(staying, files.SnapshotPath(name))
	}
	asides, err := files.Asides()
	if err != nil {
		return nil, err
	}
	for _, aside := range asides {
		staying = append(staying, aside.Path)
	}
	staying = append(staying, e.forkPaths(store, h.volume())...)
	held, err := btrfs.MeasureSnapshots(ctx, snapshotPaths(files, snapshots), staying...)
	negligible := store.Usage().Limit / negligibleShare
	var found []candidate
	for i := range held {
		if held[i].Total > negligible {
			found = append(found, candidate{holder: h, snapshot: snapshots[i], held: held[i], fillsStore: e.fillsStore(v)})
		}
	}
	return found, err
}

// mayEvict spares a volume's newest backup of any kind, and the one from before its last deployment, which is the way
// back from that update.
func mayEvict(v *copiespb.Volume, s *copiespb.Snapshot) bool {
	var newest, wayBack *copiespb.Snapshot
	for _, other := range v.GetSnapshots() {
		if !other.HasServed() {
			continue
		}
		newest = other
		if other.GetKind() == copiespb.Snapshot_KIND_DEPLOYMENT {
			wayBack = other
		}
	}
	return v.MayEvict(s) && s != newest && s != wayBack
}

// forkPaths returns the files of a volume in other workspaces, which can share data with its snapshots.
func (e *evictor) forkPaths(store *btrfs.Store, v *copiespb.Volume) (paths []string) {
	for id, other := range e.service.cluster.get().volumes {
		if id != v.GetId() && other.GetProject() == v.GetProject() && other.GetName() == v.GetName() {
			paths = append(paths, store.Volume(id).LivePath(other.GetGeneration()))
		}
	}
	return paths
}

// choose returns the candidates that should go to free some bytes. Hourly backups go first, and then the other backups
// of a volume that fills the store. Its neighbors keep theirs, unless the store is exhausted. If the first group frees
// too little, the next look finds the second one.
func choose(candidates []candidate, bytes uint64, room btrfs.Room) []candidate {
	var hourly, ofFillers []candidate
	for _, c := range candidates {
		if c.snapshot.GetKind() == copiespb.Snapshot_KIND_SCHEDULE {
			hourly = append(hourly, c)
		} else if c.fillsStore {
			ofFillers = append(ofFillers, c)
		}
	}
	switch {
	case len(hourly) > 0:
		return chooseOldest(hourly, bytes)
	case len(ofFillers) > 0:
		return chooseOldest(ofFillers, bytes)
	case room.Free < room.Reserve/exhaustedShare:
		return chooseOldest(candidates, min(bytes, room.Reserve/2-room.Free))
	}
	return nil
}

// chooseOldest returns the fewest of the oldest candidates that free some bytes, or else all of them.
func chooseOldest(candidates []candidate, bytes uint64) []candidate {
	sorted := slices.SortedStableFunc(slices.Values(candidates), func(a, b candidate) int {
		return a.snapshot.GetCreatedAt().AsTime().Compare(b.snapshot.GetCreatedAt().AsTime())
	})
	var freed uint64
	for i, c := range sorted {
		if freed >= bytes {
			return sorted[:i]
		}
		freed += c.held.Last
	}
	return sorted
}

// request asks the cluster to delete snapshots of a volume, and notes those that it keeps.
func (e *evictor) request(ctx context.Context, h *holder, ids []string) {
	h.report(func(holding *copiespb.Holding) { holding.Evict = ids })
	defer h.report(func(holding *copiespb.Holding) { holding.Evict = nil })
	self := e.service.cluster.get().self
	isRecorded := h.last.awaitFor(ctx, 2*callTimeout, func(v **copiespb.Volume) bool {
		return slices.Equal((*v).Holder(self).GetHolding().GetEvict(), ids)
	})
	if !isRecorded {
		return
	}
	for _, id := range ids {
		isKept := slices.ContainsFunc(h.volume().GetSnapshots(), func(s *copiespb.Snapshot) bool { return s.GetId() == id })
		if isKept {
			e.refusedAt[id] = time.Now()
		} else {
			h.logger.Warn("a snapshot was deleted, because the volume storage is filling up", "snapshot", id)
		}
	}
}
