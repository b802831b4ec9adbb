package setup

import "waypoint/api/machinepb"

// choosePatchWindow gives a window to a new cluster that can be patched without an outage. Others keep their setting.
func (p *Plan) choosePatchWindow(s *survey) {
	const withoutOutage = 3 // machines
	isNew := p.fresh && !s.wishes.Restores
	switch {
	case s.wishes.PatchWindow != nil:
		p.PatchWindow = s.wishes.PatchWindow
	case isNew && len(p.Machines) >= withoutOutage:
		p.PatchWindow = new(machinepb.DefaultPatchWindow)
	case isNew:
		p.OffersPatching = true
	}
}
