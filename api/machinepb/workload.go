package machinepb

// RoleText returns the workload's role in the words of the manual. The field keeps the word that released programs know.
func (x *Workload) RoleText() string {
	if x.GetRole() == "writer" {
		return "primary"
	}
	return x.GetRole()
}
