//go:build faults

package runner_test

import "testing"

func TestAnAtomicUpdateIsWholeWhicheverReadFails(t *testing.T) {
	cutUpdates(t, []failure{{ofRead: true}})
}

func TestADestroyEndsWhicheverReadFails(t *testing.T) { cutDestroys(t, []failure{{ofRead: true}}) }
