package bucketpb

// Name returns "PROJECT/WORKSPACE".
func (x *Site) Name() string { return x.GetProject() + "/" + x.GetWorkspace() }
