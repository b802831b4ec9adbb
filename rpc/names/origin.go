package names

import "waypoint/api/deploymentpb"

// Origin checks the texts that users see of an image's origin, which may be nil.
func Origin(o *deploymentpb.Origin) error {
	for _, text := range []string{o.GetName(), o.GetDigest(), o.GetId(), o.GetPullPolicy(), o.GetDatabase()} {
		if err := Text("the origin of an image", text); err != nil {
			return err
		}
	}
	return nil
}
