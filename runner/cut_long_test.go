//go:build faults

package runner_test

import "testing"

// otherFailures lacks a death before a step's effect, because that is one after the effect of the step before.
func otherFailures() []failure { return []failure{{afterEffect: true}, {ofRead: true}} }

func TestAnAtomicUpdateIsWholeAfterOtherFailures(t *testing.T) { cutUpdates(t, otherFailures()) }

func TestADestroyEndsAfterOtherFailures(t *testing.T) { cutDestroys(t, otherFailures()) }
