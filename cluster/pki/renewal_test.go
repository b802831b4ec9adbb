package pki

import (
	"strings"
	"testing"
	"time"

	"waypoint/test/must"
)

const day = 24 * time.Hour

func TestOnlyClientsRefuseAnExpiredCertificate(t *testing.T) {
	ca := authority(t)
	expired := time.Now().Add(-nodeLifetime - day)
	a, b := identityOf(t, ca, "a", expired), identityOf(t, ca, "b", expired)
	l := listen(t, a)
	if err := dial(l, b.Client("a", ALPNGRPC)); err != nil {
		t.Errorf("a node refused another one: %v", err)
	}
	client := pinned(t, ca)
	today := time.Now().UTC().Format(time.DateOnly)
	if err := dial(l, client); err == nil || !strings.Contains(err.Error(), "clock says "+today) {
		t.Errorf("a client: %v", err)
	}
}

func TestRenewedCertificateIsUsedForNewConnections(t *testing.T) {
	ca := authority(t)
	a, b := identityOf(t, ca, "a", time.Now().Add(-nodeLifetime)), identity(t, ca, "b")
	l := listen(t, a)
	connect(t, l, b.Client("a", ALPNRaft))
	served := <-l.Raft()
	defer served.Close()

	before := a.Certificate().Leaf.SerialNumber
	der, err := a.Renewed(ca, time.Now())
	must.NoError(t, err)
	must.NoError(t, a.SetCertificate(der))
	conn := connect(t, l, pinned(t, ca))
	if got := conn.ConnectionState().PeerCertificates[0].SerialNumber; got.Cmp(before) == 0 {
		t.Error("the renewed certificate has the serial number of the old one")
	}
	if _, err := served.Write([]byte("x")); err != nil {
		t.Errorf("the open connection: %v", err)
	}
	if err := a.SetCertificate(b.Certificate().Certificate); err == nil || a.Certificate().Leaf.Subject.CommonName != "Waypoint node a" {
		t.Errorf("another node's certificate was accepted: %v", err)
	}
}

func TestCertificateIsRenewedAfterTwoThirdsOfItsLife(t *testing.T) {
	signed := time.Now().Truncate(time.Second)
	id := identityOf(t, authority(t), "a", signed)
	for _, tt := range []struct {
		now     time.Duration
		certain bool
		want    bool
	}{
		{0, true, false},
		{59 * day, true, false},
		{61 * day, true, true},
		{61 * day, false, true},
		{200 * day, false, true},
		{-400 * day, false, false}, // a clock that is behind must not shorten it
		{-400 * day, true, true},   // it was signed by one that was ahead
	} {
		if got := id.NeedsRenewal(signed.Add(tt.now), tt.certain); got != tt.want {
			t.Errorf("%v after it was signed, certain %v: %v", tt.now, tt.certain, got)
		}
	}
}
