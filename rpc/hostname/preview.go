package hostname

import (
	"fmt"
	"net/netip"
	"net/url"

	"waypoint/api/apppb"
	"waypoint/api/hostnamepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/rpc/names"
)

// appURL returns a URL of an app, with a ticket if it needs one.
func (s *Service) appURL(tx *state.Tx, ref *apppb.Ref, address string) (*hostnamepb.GetURLResponse, error) {
	if !tx.NeedsLogin(ref) {
		return &hostnamepb.GetURLResponse{Url: address}, nil
	}
	parsed, err := url.Parse(address)
	if err != nil {
		return nil, fmt.Errorf("read the URL of app %s: %w", ref.GetApp(), err)
	}
	return s.ticketURL(tx, parsed.Hostname(), parsed.Path)
}

// ticketURL returns the URL of a path with a ticket, at the host of a preview or of an app that needs a login. The
// caller's view has only the hosts of the workspaces that the caller may read.
func (s *Service) ticketURL(tx *state.Tx, host, path string) (*hostnamepb.GetURLResponse, error) {
	if _, err := netip.ParseAddr(host); err == nil {
		host = tx.HostAtAddress()
	}
	hostname, _ := tx.FindHost(host)
	if !tx.IsPreview(hostname.GetApp()) && !tx.NeedsLogin(hostname.GetApp()) {
		return nil, errs.New(errs.NotFound,
			`no preview or trial that you may see is served at %q: see "waypoint preview list"`, names.Short(host))
	}
	if s.cfg.Edge.ShownURL(host) == "" {
		return nil, errs.New(errs.NotFound, "%s", state.NeedsDomain)
	}
	address, err := s.cfg.Edge.Ticket(host)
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
