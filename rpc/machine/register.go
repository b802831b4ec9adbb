package machine

import (
	"context"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/internal/token"
	"waypoint/rpc/call"
)

// handlers gives the name Register to the method of the API, whereas Service has it for what all services have.
type handlers struct{ *Service }

// Register adds or updates a machine. Only the caller knows the secret of the machine's token.
func (h handlers) Register(ctx context.Context, req *machinepb.RegisterRequest) (*machinepb.RegisterResponse, error) {
	command := &commandpb.MachineRegister{Machine: req.GetMachine()}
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
	return &machinepb.RegisterResponse{Machine: rows.GetMachine()}, nil
}
