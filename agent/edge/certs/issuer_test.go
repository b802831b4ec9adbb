package certs_test

import (
	"bytes"
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/hostnamepb"
)

// issuedHere checks that the newest Pebble has issued the certificate that a host is served with.
func (w *world) issuedHere(row *hostnamepb.Certificate, host string) {
	w.t.Helper()
	if leaf := w.served(row, host); w.issued.GetCertificateBySerial(leaf.SerialNumber) == nil {
		w.t.Errorf("%s is served with a certificate of another ACME server: %s", host, leaf.Issuer)
	}
}

func TestAnotherACMEServerReplacesTheCertificates(t *testing.T) {
	w := newWorld(t, false)
	w.add("plain.test")
	w.set(&hostnamepb.Settings{})
	first := w.after(nil, "plain.test")
	old := w.served(first, "plain.test")

	w.Do(&commandpb.Command_UrlSettingsSet{UrlSettingsSet: &commandpb.URLSettingsSet{
		Settings: &hostnamepb.Settings{AcmeDirectory: new(w.acme.URL + "/mistyped")},
	}})
	failed := w.after(first, "plain.test")
	if failed.GetError() == "" || !w.served(first, "plain.test").Equal(old) {
		t.Errorf("the old certificate does not serve while the order fails: %q", failed.GetError())
	}

	w.startACME()
	w.set(&hostnamepb.Settings{})
	w.issuedHere(w.after(failed, "plain.test"), "plain.test")
}

func TestCertificatesOfEarlierReleasesStayIfTheACMEServerKnowsThem(t *testing.T) {
	w := newWorld(t, false)
	// forget turns orders off, and stores a row as release 0.2 did.
	forget := func(row *hostnamepb.Certificate) *hostnamepb.Certificate {
		w.Do(&commandpb.Command_UrlSettingsSet{UrlSettingsSet: &commandpb.URLSettingsSet{Settings: &hostnamepb.Settings{AcmeDirectory: new("")}}})
		w.settled(w.asked.Load())
		row = proto.CloneOf(row)
		row.AcmeDirectory = ""
		w.Do(&commandpb.Command_CertificatePut{CertificatePut: &commandpb.CertificatePut{Certificate: row}})
		return w.Store.Read().Certificate(row.GetName())
	}
	w.add("plain.test")
	w.set(&hostnamepb.Settings{})
	first := w.after(nil, "plain.test")
	w.settled(2)

	old := forget(first)
	w.set(&hostnamepb.Settings{})
	kept := w.after(old, "plain.test")
	if !bytes.Equal(kept.GetChain(), first.GetChain()) || kept.GetAcmeDirectory() != first.GetAcmeDirectory() {
		t.Errorf("the certificate was replaced, or its issuer is %q", kept.GetAcmeDirectory())
	}

	old = forget(kept)
	w.startACME()
	w.set(&hostnamepb.Settings{})
	w.issuedHere(w.after(old, "plain.test"), "plain.test")
}
