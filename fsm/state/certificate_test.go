package state

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/hostnamepb"
)

func TestTheCertificateThatIsValidLongestServesAHost(t *testing.T) {
	s := New()
	expires := func(hours int) *timestamppb.Timestamp {
		return timestamppb.New(time.Unix(0, 0).Add(time.Duration(hours) * time.Hour))
	}
	commit(s, func(w *WriteTx) {
		for _, c := range []*hostnamepb.Certificate{
			{Name: "*.apps.test", Names: []string{"*.apps.test", "apps.test"}, Chain: []byte("x"), NotAfter: expires(2)},
			{Name: "web.apps.test", Names: []string{"web.apps.test"}, Chain: []byte("x"), NotAfter: expires(1)},
			{Name: "api.apps.test", Names: []string{"api.apps.test"}, Chain: []byte("x"), NotAfter: expires(3)},
			{Name: "shop.test", Names: []string{"shop.test"}, NotAfter: expires(9)}, // the order has failed
		} {
			Put(w, c)
		}
	})
	for host, want := range map[string]string{
		"web.apps.test":  "*.apps.test",
		"api.apps.test":  "api.apps.test",
		"apps.test":      "*.apps.test",
		"a.b.apps.test":  "",
		"shop.test":      "",
		"other.test":     "",
		"web.apps.test.": "",
		"":               "",
	} {
		if got := s.Read().CertificateFor(host).GetName(); got != want {
			t.Errorf("%q is served with %q, want %q", host, got, want)
		}
	}
}
