//go:build faults

package data_test

import "testing"

func TestEveryStepFailsOnce(t *testing.T) {
	failSteps(t, func(command, step, failure, int) bool { return true })
}
