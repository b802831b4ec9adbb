package deployment

import (
	"cmp"

	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/internal/allowance"
	"waypoint/internal/placement"
)

func checkDemands(demands *deploymentpb.Demands) error {
	if err := cmp.Or(placement.Check(demands.GetPlacement()), allowance.Check(demands.GetAllowances())); err != nil {
		return errs.New(errs.Invalid, "the demands of the deployment: %w", err)
	}
	return nil
}
