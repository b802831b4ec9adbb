package jobpb

import "strings"

// Verb says what the job does, as users know it: "up", "destroy". A rollback to a certain deployment is a "release".
func (x *Spec) Verb() string {
	if x.GetOperation() == Operation_OPERATION_ROLLBACK && len(x.GetDeploymentIds()) > 0 {
		return "release"
	}
	return strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(x.GetOperation().String(), "OPERATION_")), "_", " ")
}

// AboutDatabase reports whether the job works on a database, without a project file.
func (x *Spec) AboutDatabase() bool {
	switch x.GetOperation() {
	case Operation_OPERATION_DATABASE_RESTORE, Operation_OPERATION_DATABASE_DESTROY,
		Operation_OPERATION_DATABASE_REPLACE, Operation_OPERATION_DATABASE_REPAIR:
		return true
	}
	return false
}
