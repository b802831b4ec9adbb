package machinepb

import "slices"

// DespiteMoreMachines returns those findings about the only machine of a cluster that more machines would not end.
func DespiteMoreMachines(findings []*Finding) []*Finding {
	return slices.DeleteFunc(slices.Clone(findings), func(f *Finding) bool {
		return f.GetKind() != "bound-app" && f.GetKind() != "volume"
	})
}
