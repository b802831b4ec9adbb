package projectpb

// Import returns the record of the import into a workspace, or nil.
func (x *Project) Import(workspace string) *Import {
	for _, record := range x.GetImports() {
		if record.GetWorkspace() == workspace {
			return record
		}
	}
	return nil
}

// IsImportTrial reports whether the fork is the trial of an import. It is offline like a test, but has URLs and stays.
func (x *Fork) IsImportTrial() bool {
	return x.GetInternalNetworks() && !x.GetIsTest() && !x.GetOffline()
}
