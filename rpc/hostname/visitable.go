package hostname

import (
	"cmp"
	"context"
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/hostnamepb"
	"waypoint/fsm/state"
	"waypoint/internal/access"
	"waypoint/rpc/call"
)

// maxVisitable is how many apps ListVisitable returns.
const maxVisitable = 1000

// ListVisitable returns the apps that the caller may open.
func (s *Service) ListVisitable(
	ctx context.Context, _ *hostnamepb.ListVisitableRequest,
) (*hostnamepb.ListVisitableResponse, error) {
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	tx = tx.For(access.Everything()) // The view of a visitor has no apps.
	token := tx.Token(call.From(ctx).TokenID)

	seen := map[string]bool{}
	var sites []*hostnamepb.Visitable
	for _, project := range tx.Projects() {
		for _, h := range tx.HostnamesAndPaths(&apppb.Ref{Project: project.GetName()}) {
			if key := sortKey(h.GetApp()); !seen[key] {
				seen[key] = true
				sites = s.appendVisitable(sites, tx, token, h.GetApp())
			}
		}
	}

	slices.SortFunc(sites, func(a, b *hostnamepb.Visitable) int { return cmp.Compare(sortKey(a.GetApp()), sortKey(b.GetApp())) })
	return &hostnamepb.ListVisitableResponse{Sites: sites[:min(len(sites), maxVisitable)]}, nil
}

func sortKey(app *apppb.Ref) string {
	return app.GetProject() + " " + app.GetApp() + " " + app.GetWorkspace()
}

func (s *Service) appendVisitable(
	sites []*hostnamepb.Visitable, tx *state.Tx, token *authpb.Token, app *apppb.Ref,
) []*hostnamepb.Visitable {
	needsLogin := tx.NeedsLogin(app)
	// Only its unknown address may protect an open copy of a site, so that address is not for visitors.
	isUnlisted := !needsLogin && app.GetWorkspace() != "default"
	if isUnlisted || !tx.MayVisit(token, app) || tx.ServingDeployment(app) == nil {
		return sites
	}
	urls := tx.URLs(app, s.cfg.Edge.ShownURL)
	if len(urls) == 0 {
		return sites
	}
	return append(sites, &hostnamepb.Visitable{App: app, Url: urls[0], NeedsLogin: needsLogin})
}
