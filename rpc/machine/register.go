package machine

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/internal/token"
	"waypoint/rpc/call"
	"waypoint/rpc/names"
)

// handlers are the methods of the API. They are those of Service, except that Register means another thing there.
type handlers struct{ *Service }

// Register adds or updates a machine. Only the caller knows the secret of the machine's token.
func (h handlers) Register(ctx context.Context, req *machinepb.RegisterRequest) (*machinepb.RegisterResponse, error) {
	machine, err := registration(req.GetMachine())
	if err != nil {
		return nil, err
	}
	command := &commandpb.MachineRegister{Machine: machine}
	switch len(req.GetSecretHash()) {
	case 0:
	case token.HashSize:
		command.Token = &authpb.Token{Id: call.ID(ctx, 0), SecretHash: req.GetSecretHash()}
	default:
		return nil, errs.New(errs.Invalid,
			"the hash of the token's secret is not a SHA-256: use a client of the server's release")
	}
	rows, err := h.cfg.State.Write(ctx, &commandpb.Command_MachineRegister{MachineRegister: command})
	if err != nil {
		return nil, err
	}
	// The answer to a retry has the machine as it is now. With another token's ID, the caller's secret is useless.
	registered := rows.GetMachine()
	if registered == nil || command.GetToken() != nil && registered.GetTokenId() != command.GetToken().GetId() {
		return nil, errs.New(errs.Conflict,
			"somebody else has removed or registered machine %s in the meantime: try again", machine.GetName())
	}
	return &machinepb.RegisterResponse{Machine: registered}, nil
}

// registration checks the fields that an admin may set, and returns only those, with addresses in their usual form.
func registration(asked *machinepb.Machine) (*machinepb.Machine, error) {
	if err := names.Check("machine", asked.GetName()); err != nil {
		return nil, err
	}
	if !isWord(asked.GetSystemId()) {
		return nil, errs.New(errs.Invalid, "machine %s has no usable ID: /etc/machine-id must have one word",
			asked.GetName())
	}
	if err := names.Text("the name of the machine's server", asked.GetServer()); err != nil {
		return nil, err
	}
	// Other admins pass the destination to their ssh, which must never take it for an option.
	if ssh := asked.GetSsh(); ssh != "" && (!isWord(ssh) || strings.HasPrefix(ssh, "-")) {
		return nil, errs.New(errs.Invalid, "%q is not a destination for ssh: give one such as root@example.com",
			names.Short(ssh))
	}
	addr, err := machineAddr(asked.GetAddr())
	if err != nil {
		return nil, err
	}
	machine := &machinepb.Machine{
		Name:     asked.GetName(),
		SystemId: asked.GetSystemId(),
		Ssh:      asked.GetSsh(),
		Addr:     addr,
		Server:   asked.GetServer(),
	}
	for _, text := range asked.GetPublicAddrs() {
		public, err := machineAddr(text)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(machine.GetPublicAddrs(), public) {
			machine.PublicAddrs = append(machine.PublicAddrs, public)
		}
	}
	return machine, nil
}

// isWord reports whether a text is not empty, and has only visible characters.
func isWord(text string) bool {
	invisible := func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }
	return text != "" && !strings.ContainsFunc(text, invisible)
}

// machineAddr returns the usual form of an IP address that can be a machine's. An IPv6 zone is refused, because it is
// free text, and the address ends up in the firewall rules of all machines.
func machineAddr(text string) (string, error) {
	addr, err := netip.ParseAddr(text)
	if err != nil || addr.Zone() != "" || addr.Unmap().IsUnspecified() || addr.IsMulticast() {
		return "", errs.New(errs.Invalid, "%q is not the IP address of a machine: give one such as 192.0.2.1",
			names.Short(text))
	}
	return addr.Unmap().String(), nil
}

// Remove forgets a machine, and revokes the tokens of its machine service and its runners.
func (s *Service) Remove(ctx context.Context, req *machinepb.RemoveRequest) (*machinepb.RemoveResponse, error) {
	// The name is not checked further, because a runner that was set up by hand may have any host.
	if req.GetName() == "" {
		return nil, errs.New(errs.Invalid, "the request names no machine: \"waypoint machine list\" shows the names")
	}
	command := &commandpb.MachineRemove{Name: req.GetName()}
	if _, err := s.cfg.State.Write(ctx, &commandpb.Command_MachineRemove{MachineRemove: command}); err != nil {
		return nil, err
	}
	return &machinepb.RemoveResponse{}, nil
}
