package poll

import (
	"waypoint/api/gitpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/githost"
)

// Host returns a client for the API of a project's Git host, which the caller closes. It calls open for the sealed
// token and password.
func Host(p *projectpb.Project, open func(envelope, aad []byte) ([]byte, error)) (*githost.Client, error) {
	credentials, err := Credentials(p, open)
	if err != nil {
		return nil, err
	}
	secrets := &gitpb.Credentials{Password: credentials.Password}
	if sealed := p.GetSource().GetHost().GetSealedToken(); len(sealed) > 0 {
		token, err := open(sealed, state.HostTokenAAD(p.GetName()))
		if err != nil {
			return nil, errs.New(errs.Internal, "open the API token of project %s: %w", p.GetName(), err)
		}
		secrets.ApiToken = string(token)
	}
	return githost.Open(p.GetSource(), secrets)
}
