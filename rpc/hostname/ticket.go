package hostname

import (
	"context"
	"fmt"
	"net/netip"
	"net/url"
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/hostnamepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/access"
	"waypoint/rpc/call"
	"waypoint/rpc/names"
)

// appURL returns a URL of an app, with a ticket if it needs one.
func (s *Service) appURL(
	ctx context.Context, tx *state.Tx, ref *apppb.Ref, address string,
) (*hostnamepb.GetURLResponse, error) {
	if !tx.NeedsLogin(ref) {
		return &hostnamepb.GetURLResponse{Url: address}, nil
	}
	parsed, err := url.Parse(address)
	if err != nil {
		return nil, fmt.Errorf("read the URL of app %s: %w", ref.GetApp(), err)
	}
	return s.ticketURL(ctx, tx, parsed.Hostname(), parsed.Path)
}

// givesTicket reports whether a host has a preview or an app with a login that the holder of a token may visit.
func givesTicket(tx *state.Tx, token *authpb.Token, host string) bool {
	hostname, sequence := tx.FindHost(host)
	app := hostname.GetApp()
	if app == nil || hostname.GetRedirect() != "" || !tx.MayVisit(token, app) {
		return false
	}
	if sequence != 0 && token.GetRole() == authpb.Role_ROLE_VISITOR {
		d := tx.DeploymentNumbered(app, sequence)
		if d == nil || d.GetService().GetPrivate() {
			return false
		}
	}
	needsLogin := func(p *hostnamepb.Path) bool { return tx.NeedsLogin(state.PathEntry(hostname, p).GetApp()) }
	return tx.IsPreview(app) || tx.NeedsLogin(app) || slices.ContainsFunc(hostname.GetPaths(), needsLogin)
}

// ticketURL returns the URL of a path with a ticket. Its error does not tell whether the host exists.
func (s *Service) ticketURL(ctx context.Context, tx *state.Tx, host, path string) (*hostnamepb.GetURLResponse, error) {
	tx = tx.For(access.Everything()) // The view of a visitor has no hosts.
	asked := names.Short(host)
	if _, err := netip.ParseAddr(host); err == nil {
		host = tx.HostAtAddress()
	}
	if !givesTicket(tx, tx.Token(call.From(ctx).TokenID), host) {
		return nil, errs.New(errs.NotFound, "no preview or app with a login that you may visit is served at %q: "+
			"check the address, or ask for access to its project", asked)
	}
	if s.cfg.Edge.ShownURL(host) == "" {
		return nil, errs.New(errs.NotFound, "%s", state.NeedsDomain)
	}
	address, err := s.cfg.Edge.Ticket(host, call.From(ctx).TokenID)
	if err != nil {
		return nil, fmt.Errorf("make a ticket for %s: %w", host, err)
	}
	link, err := url.Parse(address)
	if err != nil {
		return nil, fmt.Errorf("read the URL of %s: %w", host, err)
	}
	link.Path = path
	return &hostnamepb.GetURLResponse{Url: link.String()}, nil
}
