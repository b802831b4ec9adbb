package projectpb

// Granted returns the sorted names of the allowances. The receiver is nil for a project from before allowances
// existed. Such a project keeps the powers that release 0.2 gave to every project.
func (x *Allowances) Granted() []string {
	if x == nil {
		return []string{"capabilities", "docker-socket"}
	}
	return x.GetNames()
}
