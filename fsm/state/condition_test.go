package state

import "testing"

func TestEveryCellOfTheConditionsIsDecided(t *testing.T) {
	for action, row := range decisions {
		for condition, decision := range row {
			if decision != allowed && decision != delayed && decision != refused {
				t.Errorf("nobody has decided action %d in condition %d: add the cell to the table in condition.go",
					action, condition)
			}
			if before := decisionsBefore7[action][condition]; before == decision {
				t.Errorf("action %d in condition %d has not changed with node version 7", action, condition)
			}
		}
	}
}
