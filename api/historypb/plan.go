package historypb

// Revision is that of the requests and plans of this release.
const Revision = 1

// CheckpointID returns the ID of the checkpoint that the plan's last job restores, or "".
func (x *Plan) CheckpointID() string {
	jobs := x.GetJobs()
	if len(jobs) == 0 {
		return ""
	}
	return jobs[len(jobs)-1].GetCheckpoint().GetId()
}
