package jobpb

// AboutVolume reports whether the job backs up, tests or restores the volume that it names.
func (x *Spec) AboutVolume() bool {
	return x.BesideApps() || x.GetOperation() == Operation_OPERATION_VOLUME_RESTORE
}

// BesideApps reports whether the job only reads its volume, so that apps can be deployed meanwhile.
func (x *Spec) BesideApps() bool {
	return x.GetOperation() == Operation_OPERATION_VOLUME_BACKUP || x.GetOperation() == Operation_OPERATION_VOLUME_TEST
}

// PlacesVolumes reports whether the job sends the apps of a workspace to the writers of their volumes with copies.
func (x *Spec) PlacesVolumes() bool { return x.GetOperation() == Operation_OPERATION_VOLUME_PLACE }
