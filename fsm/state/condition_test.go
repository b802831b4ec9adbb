package state

import "testing"

func TestEveryCellOfTheConditionsIsDecided(t *testing.T) {
	for action, row := range verdicts {
		for condition, verdict := range row {
			if verdict != allowed && verdict != delayed && verdict != refused {
				t.Errorf("nobody has decided action %d in condition %d: add the cell to the table in condition.go",
					action, condition)
			}
			if before := verdictsBefore7[action][condition]; before == verdict {
				t.Errorf("action %d in condition %d has not changed with node version 7", action, condition)
			}
		}
	}
}
