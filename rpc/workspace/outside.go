package workspace

import (
	"fmt"
	"slices"

	"waypoint/api/configpb"
	"waypoint/fsm/state"
	"waypoint/internal/logins"
)

// outsideLogins returns the variables with which the fork would change a database that is not copied. It looks at the
// source's variables, and at those for all workspaces, which a preview gets only by choice.
func (c *copier) outsideLogins(variables []*configpb.Variable) (map[*configpb.Variable]bool, error) {
	if !c.fork.GetIsolated() {
		return nil, nil
	}
	project := c.fork.GetProject()
	if c.tx.Preview(project, c.fork.GetWorkspace()) == nil {
		variables = slices.Concat(variables, c.tx.WorkspaceVariables("", ""), c.tx.WorkspaceVariables(project, ""))
	}
	byScope := map[[3]string][]*configpb.Variable{}
	for _, v := range variables {
		key := [3]string{v.GetScope().GetProject(), v.GetScope().GetApp(), v.GetScope().GetWorkspace()}
		byScope[key] = append(byScope[key], v)
	}
	found := map[*configpb.Variable]bool{}
	for _, list := range byScope {
		values := map[string]string{}
		for _, v := range list {
			value, err := c.keyring.Open(v.GetSealed(), state.ConfigAAD(v.GetScope(), v.GetName()))
			if err != nil {
				return nil, fmt.Errorf("decrypt variable %s: %w", v.GetName(), err)
			}
			values[v.GetName()] = string(value)
		}
		for _, name := range logins.Outside(values) {
			found[c.tx.Variable(list[0].GetScope(), name)] = true
		}
	}
	return found, nil
}

func (c *copier) withhold(name string) {
	c.command.Withheld = append(c.command.Withheld, name)
	c.warnings = append(c.warnings, name+" is withheld, because it is for an outside database, which is not copied")
}
