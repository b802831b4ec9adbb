package machinepb

import "strings"

// LabelsOf returns the labels that a list has for a machine. Case does not count in the names of machines.
func LabelsOf(all []*Labels, machine string) map[string]string {
	for _, labels := range all {
		if strings.EqualFold(labels.GetMachine(), machine) {
			return labels.GetValues()
		}
	}
	return nil
}
