package jobpb

import "testing"

func TestOnlyJobsThatReplaceDataAreLabeledRestore(t *testing.T) {
	for operation, want := range map[Operation]string{
		Operation_OPERATION_RESTORE: "restart", Operation_OPERATION_VOLUME_RESTORE: "volume restore", Operation_OPERATION_UP: "up",
	} {
		if got := (&Spec{Operation: operation}).Label(); got != want {
			t.Errorf("the label of %s is %q, want %q", operation, got, want)
		}
	}
}
