package workspacepb

import (
	"fmt"
	"time"

	"waypoint/api/projectpb"
)

// Unfinished tells users what to do about a fork that is not complete.
func Unfinished(fork *projectpb.Fork) string {
	command := fmt.Sprintf("waypoint workspace fork %s %s", fork.GetFrom(), fork.GetWorkspace())
	if fork.GetAt() != nil {
		command += " -at=" + fork.GetAt().AsTime().Format(time.RFC3339Nano)
	}
	return fmt.Sprintf(`workspace %s has only a part of the data of %s: finish it with %q, `+
		`or remove it with "waypoint workspace destroy %[1]s"`, fork.GetWorkspace(), fork.GetFrom(), command)
}
