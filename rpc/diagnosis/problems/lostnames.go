package problems

import (
	"google.golang.org/protobuf/proto"

	"waypoint/api/deploymentpb"
	"waypoint/api/notifypb"
)

// NameLost is the kind of problems that checkLostNames finds.
const NameLost Kind = "name-lost"

// checkLostNames finds the apps whose names the instances of an app miss in Docker's DNS. Docker 29.0 to 29.7 forgets
// the containers of a machine that was cut off, and publishes only new ones (moby/moby 53141).
func (s *scan) checkLostNames(instances []*deploymentpb.Instance) {
	for _, i := range instances {
		for _, name := range i.GetLostNames() {
			ref := proto.CloneOf(i.GetApp())
			ref.App = name
			if !attached(i) || s.State.ServingDeployment(ref) == nil {
				continue
			}

			s.add(&Problem{
				Key:     appKey(notifypb.TypeApp, ref, "name"),
				Kind:    NameLost,
				Subject: inProject("app", ref),
				Title:   "Docker has lost the name of " + AppName(ref),
				Detail:  "it runs, but Docker's DNS does not tell that to " + AppName(i.GetApp()),
				Impact:  "Apps that have read_only set, use an alias, or bypass /etc/hosts cannot call it. New containers mend that.",
				Remedy:  commandLine("up -force", ref),
				advice:  advise(inspect),
				Cause:   s.causeAmong(appKey(notifypb.TypeApp, ref, "down")),
			})
		}
	}
}
