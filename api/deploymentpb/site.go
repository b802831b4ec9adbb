package deploymentpb

import (
	"fmt"
	"strings"
)

// shownNetworks is how many networks Access names.
const shownNetworks = 3

// Access says for display who gets the app's answers, such as "password, only 10.0.0.0/8"; "" is everybody.
func (s *SiteStatus) Access() string {
	var parts []string
	if s.GetMaintenanceSince() != nil {
		parts = append(parts, "in maintenance")
	}
	if len(s.GetLoginExcept()) > 0 {
		parts = append(parts, "login with exceptions")
	} else if s.GetLogin() {
		parts = append(parts, "login")
	}
	if s.GetPassword() {
		parts = append(parts, "password")
	}
	switch allow := s.GetAllow(); {
	case len(allow) > shownNetworks:
		parts = append(parts, fmt.Sprintf("only %d networks", len(allow)))
	case len(allow) > 0:
		parts = append(parts, "only "+strings.Join(allow, " "))
	}
	return strings.Join(parts, ", ")
}
