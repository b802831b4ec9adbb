package operator

import (
	"slices"
	"strings"

	"github.com/posener/complete"

	"waypoint/api/hostnamepb"
	"waypoint/command/cli"
)

// publicFlags are the flags of "operator url" that say how the cluster looks from the outside.
type publicFlags struct {
	public string // the scheme and port that visitors use
	caa    []string
}

func (p *publicFlags) define(f *cli.Flags) {
	f.String(&p.public, "public", "", complete.PredictSet("https://:443", "http://:80", "off"),
		"`scheme://:port` that visitors use, if a load balancer or NAT is in front of the servers; "+
			"only :port, for HTTPS where there is a certificate; or off")
	f.List(&p.caa, "caa", complete.PredictSet("letsencrypt.org", "off"),
		"CAA `record` of the zone: the domain of a certificate authority that may issue certificates, "+
			"or a tag and a value; or off. Replaces all earlier ones")
}

// apply adds the flags that were given to a change.
func (p *publicFlags) apply(change *hostnamepb.Settings) {
	if p.public == "off" {
		change.Public = new("")
	} else if p.public != "" {
		change.Public = &p.public
	}
	if slices.Equal(p.caa, []string{"off"}) {
		change.Caa = new("")
	} else if len(p.caa) > 0 {
		change.Caa = new(strings.Join(p.caa, "\n"))
	}
}

// describePublic returns a line for the public scheme and port, if they are set, and a line for each CAA record. Each
// line begins with a newline.
func describePublic(s *hostnamepb.Settings) (text string) {
	if s.GetPublic() != "" {
		text += "\nVisitors reach them at " + s.GetPublic() + "."
	}
	for record := range strings.Lines(s.GetCaa()) {
		text += "\nThe zone has the CAA record: " + strings.TrimSuffix(record, "\n")
	}
	return text
}
