package setup

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// checkCPU refuses a new machine that would bring another CPU architecture into the cluster. A cluster that has several
// already may get more machines of each. Restored are the architectures of the images that a restore brings along.
func (s *survey) checkCPU(f *facts, restored ...string) error {
	allowed := slices.Concat(s.architecturesInUse(), restored)
	if len(allowed) == 0 {
		allowed = []string{commonestArchitecture(s.machines)}
	}
	if slices.Contains(allowed, f.Arch) {
		return nil
	}
	slices.Sort(allowed)
	return fmt.Errorf("its CPU is %s, but the cluster's is %s, and images and databases cannot move between them: "+
		"use a machine with %[2]s instead", f.Arch, strings.Join(slices.Compact(allowed), " or "))
}

// architecturesInUse returns those of the cluster's machines, including machines that are down or being replaced.
func (s *survey) architecturesInUse() (found []string) {
	for _, status := range s.cluster.statuses() {
		if arch := status.GetMachine().GetFacts().GetArch(); arch != "" {
			found = append(found, arch)
		}
	}
	for _, f := range s.all() {
		if f.inUse() {
			found = append(found, f.Arch)
		}
	}
	return found
}

// commonestArchitecture returns the architecture of most machines. In a tie, the earlier machine decides.
func commonestArchitecture(machines []*facts) string {
	counts := map[string]int{}
	for _, f := range machines {
		counts[f.Arch]++
	}
	return slices.MaxFunc(machines, func(a, b *facts) int { return cmp.Compare(counts[a.Arch], counts[b.Arch]) }).Arch
}
