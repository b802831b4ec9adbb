package btrfs

// CanRelocate reports whether an image may move its data in order to shrink.
func CanRelocate() bool { return canRelocate() }
