package copiespb

// IsEvictable reports whether a snapshot may be deleted to make room. One from before a restore may not, because it
// has the files that a user has replaced, and that user was promised a way back.
func (s *Snapshot) IsEvictable() bool {
	switch s.GetKind() {
	case Snapshot_KIND_DEPLOYMENT, Snapshot_KIND_TAKEOVER, Snapshot_KIND_SCHEDULE, Snapshot_KIND_REQUEST, Snapshot_KIND_CACHE:
		return s.GetRound() != nil
	}
	return s.GetOfUpdate() && s.GetRound() != nil
}

// MayEvict is like Snapshot.IsEvictable, but spares the volume's newest backup on the machines.
func (v *Volume) MayEvict(s *Snapshot) bool {
	var newest *Snapshot
	for _, other := range v.GetSnapshots() {
		isBackup := other.GetKind() == Snapshot_KIND_SCHEDULE || other.GetKind() == Snapshot_KIND_REQUEST
		if isBackup && other.GetRound() != nil {
			newest = other
		}
	}
	return s.IsEvictable() && s.GetId() != newest.GetId()
}

// SnapshotSize returns what the snapshot with an ID holds, or nil if the writer has not measured it.
func (v *Volume) SnapshotSize(id string) *SnapshotSize {
	for _, size := range v.Holder(v.GetWriter()).GetHolding().GetSnapshotSizes() {
		if size.GetId() == id {
			return size
		}
	}
	return nil
}

// InitialSnapshot returns the snapshot from before any app used the volume, or nil.
func (v *Volume) InitialSnapshot() *Snapshot {
	for _, s := range v.GetSnapshots() {
		if s.GetInitial() && s.GetRound() != nil {
			return s
		}
	}
	return nil
}

// HasServed reports whether a snapshot is a backup: it is kept, and its files are those that visitors have seen. The
// files that an atomic update has replaced are those of a version that has failed, or those of the update's checkpoint.
func (s *Snapshot) HasServed() bool {
	return s.IsListed() && !s.GetOfUpdate()
}

// IsListed reports whether users know a snapshot, and can return to it. The others only serve jobs.
func (s *Snapshot) IsListed() bool {
	switch s.GetKind() {
	case Snapshot_KIND_BACKUP, Snapshot_KIND_CACHE, Snapshot_KIND_STAGED:
		return false
	}
	return s.GetRound() != nil
}

// IsOpenClone reports whether a snapshot is still a writable directory.
func (s *Snapshot) IsOpenClone() bool { return s.GetClone() != nil && s.GetRound() == nil }

// Snapshot returns the snapshot with an ID, or nil.
func (v *Volume) Snapshot(id string) *Snapshot {
	for _, s := range v.GetSnapshots() {
		if s.GetId() == id {
			return s
		}
	}
	return nil
}

// CloneReport returns what the writer has said about the clone with an ID, or nil.
func (v *Volume) CloneReport(id string) *CloneReport {
	for _, report := range v.Holder(v.GetWriter()).GetHolding().GetClones() {
		if report.GetId() == id {
			return report
		}
	}
	return nil
}

// OriginFor returns which of the volume's files a seed stands for, or nil for none.
func (v *Volume) OriginFor(seed *Seed) *Origin {
	if seed.GetEmpty() || v.Damage(v.GetWriter()) != nil {
		return nil
	}
	return &Origin{Id: v.GetId(), Generation: v.GetGeneration(), Round: v.Snapshot(seed.GetSnapshotId()).GetRound()}
}
