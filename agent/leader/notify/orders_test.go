package notify

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/hostnamepb"
)

func TestACertificateThatIsNotIssuedIsTold(t *testing.T) {
	const staging, production = "https://acme.test/staging", "https://acme.test/production"
	simulate(t, func(w *world) {
		use := func(directory string) {
			w.Do(&commandpb.Command_UrlSettingsSet{UrlSettingsSet: &commandpb.URLSettingsSet{Settings: &hostnamepb.Settings{AcmeDirectory: &directory}}})
		}
		// order records the end of an order, after which the host has a certificate from issuer, or none.
		order := func(host, issuer string, failures uint32) {
			row := &hostnamepb.Certificate{Name: host, Names: []string{host}, Ordered: true, AcmeDirectory: issuer, Failures: failures}
			if issuer != "" {
				row.Chain, row.NotBefore, row.NotAfter = []byte("c"), timestamppb.Now(), timestamppb.New(time.Now().Add(90*day))
			}
			w.Lead(&commandpb.Command_CertificatePut{CertificatePut: &commandpb.CertificatePut{Certificate: row}})
		}
		w.addTarget("good")
		w.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "blog", Apps: []string{"web"}}})
		w.Do(&commandpb.Command_HostnameAdd{HostnameAdd: &commandpb.HostnameAdd{
			Hostname: &hostnamepb.Hostname{Name: "blog.test", App: &apppb.Ref{Project: "blog", App: "web", Workspace: "default"}},
		}})
		use(staging)
		order("blog.test", "", 1)
		order("removed.test", "", 1)
		w.hears(slowGrace - time.Second) // the second order may succeed
		w.hears(soon, "No certificate was issued for blog.test")
		order("blog.test", staging, 0)
		w.hears(soon, "blog.test has its certificate")

		order("blog.test", staging, 1) // a renewal has weeks to succeed
		w.hears(slowGrace + soon)
		use(production)
		w.hears(slowGrace+soon, "No certificate was issued for blog.test")
	})
}
