package machinepb

import (
	"errors"
	"fmt"
)

// Err returns an error that names each machine that has failed, with the remedy. It returns nil if none has.
func (r *TrialResult) Err() error {
	var failures []error
	for _, f := range r.GetFailures() {
		failures = append(failures, fmt.Errorf("%s: %s. Remedy: %s", f.GetMachine(), f.GetText(), f.GetRemedy()))
	}
	return errors.Join(failures...)
}
