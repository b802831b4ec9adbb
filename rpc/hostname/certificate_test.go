package hostname_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"testing"
	"time"

	"waypoint/api/hostnamepb"
	"waypoint/errs"
	"waypoint/rpc/rpctest"
	"waypoint/state"
)

// newCertificate returns a certificate for the names and its key.
func newCertificate(t *testing.T, lifetime time.Duration, names ...string) *hostnamepb.AddCertificateRequest {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: names, NotAfter: time.Now().Add(lifetime)}
	chain, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return &hostnamepb.AddCertificateRequest{
		Chain: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: chain}),
		Key:   pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}),
	}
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
