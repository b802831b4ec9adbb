package copiespb

// IsEvictable reports whether a snapshot may be deleted to make room. One from before a restore may not, because it
// has the files that a user has replaced, and that user was promised a way back.
func (s *Snapshot) IsEvictable() bool {
	isAutomatic := s.GetKind() == Snapshot_KIND_DEPLOYMENT || s.GetKind() == Snapshot_KIND_TAKEOVER || s.GetOfUpdate()
	return isAutomatic && s.GetRound() != nil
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
