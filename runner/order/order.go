// Package order says in which order the deployments of a workspace start and stop.
//
// It must not know how they are started or stopped.
package order

import (
	"errors"
	"slices"
	"strings"

	"waypoint/api/deploymentpb"
	"waypoint/internal/task"
)

// ForStart puts each deployment after those of the apps that it uses, and otherwise the oldest first. Among apps
// that use each other, the one that waits for none to be ready comes first.
func ForStart(list []*deploymentpb.Deployment) (ordered []*deploymentpb.Deployment) {
	byID := func(a, b *deploymentpb.Deployment) int { return strings.Compare(a.GetId(), b.GetId()) }
	left := slices.SortedFunc(slices.Values(list), byID)
	for len(left) > 0 {
		at := slices.IndexFunc(left, func(d *deploymentpb.Deployment) bool { return len(OfApps(left, d.GetUses())) == 0 })
		if at < 0 {
			at = max(0, slices.IndexFunc(left, func(d *deploymentpb.Deployment) bool {
				return len(OfApps(left, d.GetSleepSpec().GetAfter())) == 0
			}))
		}
		ordered = append(ordered, left[at])
		left = slices.Delete(left, at, at+1)
	}
	return ordered
}

// OfApps returns the deployments of the apps with these names.
func OfApps(list []*deploymentpb.Deployment, names []string) []*deploymentpb.Deployment {
	isOther := func(d *deploymentpb.Deployment) bool { return !slices.Contains(names, d.GetApp().GetApp()) }
	return slices.DeleteFunc(slices.Clone(list), isOther)
}

// Start calls start with the index of each deployment in a list from ForStart. The calls run at the same time, but each
// begins when those for the apps that it uses have returned. An error does not keep back the others.
func Start(list []*deploymentpb.Deployment, start func(i int) error) error {
	return together(list, Uses, start)
}

// Stop is like Start for a list in any order, but each call begins when those for the apps that use it have returned.
func Stop(list []*deploymentpb.Deployment, stop func(*deploymentpb.Deployment) error) error {
	list = ForStart(list)
	slices.Reverse(list)
	isUsedBy := func(d, other *deploymentpb.Deployment) bool { return Uses(other, d) }
	return together(list, isUsedBy, func(i int) error { return stop(list[i]) })
}

func together(list []*deploymentpb.Deployment, follows func(d, earlier *deploymentpb.Deployment) bool, call func(int) error) error {
	failures := make([]error, len(list))
	returned := make([]chan struct{}, len(list))
	var calls task.WaitGroup
	for i, d := range list {
		returned[i] = make(chan struct{})
		calls.Go(func() {
			defer close(returned[i])
			for j, earlier := range list[:i] {
				if follows(d, earlier) {
					<-returned[j]
				}
			}
			failures[i] = task.Protect(func() error { return call(i) })
		})
	}
	calls.Wait()
	return errors.Join(failures...)
}

// Uses reports whether the app of a deployment uses that of another one.
func Uses(d, other *deploymentpb.Deployment) bool {
	return slices.Contains(d.GetUses(), other.GetApp().GetApp())
}
