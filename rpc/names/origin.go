package names

import "waypoint/api/deploymentpb"

// Origin checks the texts that users see of an image's origin, which may be nil.
func Origin(o *deploymentpb.Origin) error {
	texts := []string{o.GetName(), o.GetDigest(), o.GetId(), o.GetPullPolicy(), o.GetDatabase(), o.GetFollow(), o.GetFileName()}
	for _, base := range o.GetBases() {
		texts = append(texts, base.GetName(), base.GetDigest())
	}
	for _, text := range texts {
		if err := Text("the origin of an image", text); err != nil {
			return err
		}
	}
	return nil
}
