package ui

import (
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/machinepb"
)

// consequencesShown is how many things a cause lists as moved, and how many as waiting.
const consequencesShown = 6

func shortConsequences(all []*deploymentpb.Consequence) shortList[*deploymentpb.Consequence] {
	return newShortList(all, consequencesShown)
}

// loadCauses returns the causes that concern a workspace of a project, with only their consequences there. If ref names
// an app, it leaves out the other apps.
func loadCauses(v *view, ref *apppb.Ref) (deploymentpb.Causes, error) {
	machines, err := listMachines(v, &machinepb.ListRequest{})
	if err != nil {
		return nil, err
	}
	isUnrelated := func(c *deploymentpb.Consequence) bool {
		part := c.GetApp()
		isOtherApp := c.GetKind() == "app" && ref.GetApp() != "" && part.GetApp() != ref.GetApp()
		return isOtherApp || part.GetProject() != ref.GetProject() || part.GetWorkspace() != ref.GetWorkspace()
	}
	var causes deploymentpb.Causes
	for _, cause := range machines.GetCauses() {
		cause.Moved = slices.DeleteFunc(cause.Moved, isUnrelated)
		cause.Waiting = slices.DeleteFunc(cause.Waiting, isUnrelated)
		if len(cause.Moved)+len(cause.Waiting) > 0 {
			causes = append(causes, cause)
		}
	}
	return causes, nil
}

func hasCause(causes []*deploymentpb.Cause, machine string) bool {
	return slices.ContainsFunc(causes, func(c *deploymentpb.Cause) bool { return c.GetMachine() == machine })
}
