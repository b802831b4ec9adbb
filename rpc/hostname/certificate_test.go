package hostname_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/api/hostnamepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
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

func TestAKeyInTheCertificateFileIsNotStoredWithIt(t *testing.T) {
	f := start(t)
	req := newCertificate(t, time.Hour, "apps.test")
	both := slices.Concat(req.GetKey(), req.GetChain(), req.GetChain()[:100])
	answer, err := f.AddCertificate(t.Context(), &hostnamepb.AddCertificateRequest{Chain: both, Key: both})
	must.NoError(t, err)
	if got := f.Store.Read().Certificate("apps.test").GetChain(); string(got) != string(req.GetChain()) {
		t.Errorf("the chain is %s", got)
	}
	if got := answer.GetWarnings(); len(got) != 2 || !strings.Contains(got[0], "self-signed") || !strings.Contains(got[1], "cut off") {
		t.Errorf("the warnings are %q", got)
	}
}

func TestTheKeyOfABindingIsSealedAndGoesWithItsServer(t *testing.T) {
	f := start(t)
	set := func(directory *string, id, key string) (*hostnamepb.Settings, error) {
		answer, err := f.SetSettings(t.Context(), &hostnamepb.SetSettingsRequest{
			Settings: &hostnamepb.Settings{AcmeDirectory: directory, SealedEabKey: []byte("ignored")}, AcmeEabId: id, AcmeEabKey: key,
		})
		return answer.GetSettings(), err
	}
	for word, with := range map[string][2]string{"both": {"kid", ""}, "base64url": {"kid", "no key!"}, "-acme": {"kid", "aHVzaA"}} {
		_, err := set(nil, with[0], with[1])
		rpctest.WantError(t, err, errs.Invalid, word)
	}
	first, err := set(new("https://ca.test/"), "kid", "+/VzaA==")
	must.NoError(t, err)
	_, err = set(new("https://ca.test/"), "", "")
	must.NoError(t, err)
	read, err := f.GetSettings(t.Context(), &hostnamepb.GetSettingsRequest{})
	must.NoError(t, err)
	for _, got := range []*hostnamepb.Settings{first, read.GetSettings()} {
		if got.GetAcmeEabId() != "kid" || got.SealedEabKey != nil {
			t.Errorf("the answer is %v", got)
		}
	}
	if key, err := f.Keyring.Open(f.Store.Read().URLSettings().GetSealedEabKey(), state.EABKeyAAD()); string(key) != "-_VzaA" {
		t.Errorf("the key is %q, %v", key, err)
	}
	_, err = set(new("https://other.test/"), "", "")
	if got := f.Store.Read().URLSettings(); err != nil || got.AcmeEabId != nil || got.SealedEabKey != nil {
		t.Errorf("for another server the settings are %v, %v", got, err)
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
