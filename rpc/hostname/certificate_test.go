package hostname_test

import (
	"testing"
	"time"

	"waypoint/api/hostnamepb"
	"waypoint/errs"
	"waypoint/rpc/rpctest"
	"waypoint/state"
	"waypoint/test/testcert"
)

// newCertificate returns a certificate for the names and its key.
func newCertificate(t *testing.T, lifetime time.Duration, names ...string) *hostnamepb.AddCertificateRequest {
	t.Helper()
	chain, key := testcert.PEM(t, testcert.SelfSigned(t, lifetime, names...))
	return &hostnamepb.AddCertificateRequest{Chain: chain, Key: key}
}

func TestCertificatesKeepTheirKeysSecret(t *testing.T) {
	f := start(t)
	req := newCertificate(t, time.Hour, "*.Apps.test", "apps.test")
	answer, err := f.AddCertificate(t.Context(), req)
	if err != nil || answer.GetCertificate().GetName() != "*.apps.test" || answer.GetCertificate().GetSealedKey() != nil {
		t.Fatalf("%v %v", answer, err)
	}
	key, err := f.Keyring.Open(f.Store.Read().Certificate("*.apps.test").GetSealedKey(), state.CertificateAAD("*.apps.test"))
	if string(key) != string(req.GetKey()) || err != nil {
		t.Errorf("the key does not open: %v", err)
	}
	list, err := f.ListCertificates(t.Context(), &hostnamepb.ListCertificatesRequest{})
	if err != nil || len(list.GetCertificates()) != 1 || list.GetCertificates()[0].GetSealedKey() != nil {
		t.Errorf("the list is %v %v", list, err)
	}
	if _, err := f.DeleteCertificate(t.Context(), &hostnamepb.DeleteCertificateRequest{Name: "*.apps.test"}); err != nil {
		t.Error(err)
	}
}

func TestUselessCertificatesAreRefused(t *testing.T) {
	f := start(t)
	other := newCertificate(t, time.Hour, "apps.test")
	for word, req := range map[string]*hostnamepb.AddCertificateRequest{
		"PEM":            {},
		"does not match": {Chain: newCertificate(t, time.Hour, "apps.test").GetChain(), Key: other.GetKey()},
		"expired":        newCertificate(t, -time.Hour, "apps.test"),
		"no domain":      newCertificate(t, time.Hour),
	} {
		_, err := f.AddCertificate(t.Context(), req)
		rpctest.WantError(t, err, errs.Invalid, word)
	}
}
