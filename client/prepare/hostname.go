package prepare

import (
	"strconv"

	"waypoint/api/hostnamepb"
	"waypoint/errs"
)

// PortHostname returns the request that lets a new hostname lead to the port that the user has typed.
func PortHostname(req *hostnamepb.AddHostnameRequest, port string) (*hostnamepb.AddPortHostnameRequest, error) {
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil || number == 0 {
		return nil, errs.New(errs.Invalid, "%q is not a port from 1 to 65535", port)
	}
	if req.GetRedirect() != "" {
		return nil, errs.New(errs.Invalid, "a redirect leads to no port: leave out one of them")
	}
	return &hostnamepb.AddPortHostnameRequest{Name: req.GetName(), App: req.GetApp(), Port: uint32(number)}, nil
}
