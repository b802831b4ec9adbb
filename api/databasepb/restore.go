package databasepb

// IsRestoredBy reports whether the database has got all of its data in the workspace's restore with this ID.
func (x *Database) IsRestoredBy(restoreID string) bool {
	return x.GetState() == State_STATE_READY && x.GetSpec().GetOrigin().GetRestoreId() == restoreID
}
