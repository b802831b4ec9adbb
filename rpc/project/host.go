package project

import (
	"context"
	"fmt"
	"strings"

	"waypoint/api/gitpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/githost"
	"waypoint/rpc/call"
)

// changesHost reports whether a request's repository has settings or a token for the API of its host.
func changesHost(s *gitpb.Source) bool {
	return s.GetHost() != nil || s.GetCredentials().GetApiToken() != ""
}

// sealHost returns the settings of a request's Git host as they go into the command, or nil if they stay.
func (s *Service) sealHost(ctx context.Context, req *projectpb.ApplyProjectRequest) (*gitpb.Host, error) {
	source := req.GetSource()
	if !changesHost(source) {
		return nil, nil
	}
	given := source.GetHost()
	host := &gitpb.Host{Kind: given.GetKind(), Restricted: given.GetRestricted()}
	var err error
	if host.Api, err = cleanURL("the API", given.GetApi()); err != nil {
		return nil, err
	}
	if host.Ui, err = cleanURL("the web UI", given.GetUi()); err != nil {
		return nil, err
	}
	token := source.GetCredentials().GetApiToken()
	if strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return nil, errs.New(errs.Invalid,
			"the token for the Git host has a space, a line break or a special character")
	}
	if host.GetKind() == gitpb.NoHost && token != "" {
		return nil, errs.New(errs.Invalid, "a token is of no use with -git-host=none: name the kind of the host")
	}
	usesAPI := host.GetKind() != gitpb.NoHost && host.GetKind()+host.GetApi()+token != ""
	if err := githost.Check(source); err != nil && usesAPI {
		return nil, err
	}
	if token != "" {
		salt := call.From(ctx).RequestID
		host.SealedToken, err = s.cfg.Sealer.Seal([]byte(token), state.HostTokenAAD(req.GetName()), salt)
	}
	return host, err
}

// cleanURL returns the stored form of a URL, which may be empty.
func cleanURL(what, text string) (string, error) {
	if text == "" {
		return "", nil
	}
	u, err := githost.ParseBaseURL(what, text)
	if err != nil {
		return "", err
	}
	return u.String(), nil
}

// posting says how the commit statuses and comments of a project are going. It returns nil if there can be none.
func posting(tx *state.Tx, project *projectpb.Project) *gitpb.Posting {
	source := project.GetSource()
	if source.HostKind() == "" || !source.HasHostToken() {
		return nil
	}
	box := tx.HostOutbox(project.GetName())
	p := &gitpb.Posting{Waiting: uint32(len(box.GetQueue())), DeliveredAt: box.GetStatuses().GetDeliveredAt()}
	if problem := box.GetStatuses().GetError(); problem != "" {
		p.Problems = append(p.Problems, "statuses fail: "+problem)
	}
	if problem := box.GetComments().GetError(); problem != "" {
		p.Problems = append(p.Problems, "comments fail: "+problem)
	}
	if n := box.GetDropped(); n > 0 {
		p.Problems = append(p.Problems, fmt.Sprintf("the queue for the Git host was full, and has dropped %d", n))
	}
	return p
}
