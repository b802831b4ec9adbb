package mesh

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"waypoint/test/must"
)

func TestAKeyIsMadeOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	first, err := LoadKey(path)
	must.NoError(t, err)
	second, err := LoadKey(path)
	must.NoError(t, err)
	info, err := os.Stat(path)
	must.NoError(t, err)
	if first != second || info.Mode().Perm() != 0o600 {
		t.Errorf("the key has changed, or has the mode %s", info.Mode())
	}
	must.NoError(t, os.WriteFile(path, nil, 0o600))
	if _, err := LoadKey(path); err == nil || !strings.Contains(err.Error(), "damaged") {
		t.Errorf("the error for an empty file is %v", err)
	}
}

func TestOnlyWhatDiffersIsChanged(t *testing.T) {
	key := Key{1}
	peer := func(n byte, outside string) Peer {
		return Peer{Key: Key{n}, Addr: netip.AddrFrom4([4]byte{10, 197, 0, n}), Outside: netip.MustParseAddr(outside)}
	}
	b, c := peer(2, "192.0.2.2"), peer(3, "192.0.2.3")
	device := &wgtypes.Device{PublicKey: key.PublicKey(), ListenPort: 9706, Peers: []wgtypes.Peer{{PublicKey: b.Key}, {PublicKey: c.Key}}}
	for _, test := range []struct {
		name          string
		before, peers []Peer
		want          []string
	}{
		{"nothing", []Peer{b, c}, []Peer{b, c}, nil},
		{"a restart", nil, []Peer{b, c}, []string{"192.0.2.2:9706", "192.0.2.3:9706"}},
		{"a new address", []Peer{b, c}, []Peer{b, peer(3, "2001:db8::3")}, []string{"[2001:db8::3]:9706"}},
		{"a successor", []Peer{b, c}, []Peer{b, peer(4, "192.0.2.4")}, []string{"remove", "192.0.2.4:9706"}},
	} {
		change, due := changes(device, key, Config{Port: 9706, Peers: test.peers}, test.before, nil)
		var got []string
		for _, p := range change.Peers {
			if p.Remove {
				got = append(got, "remove")
			} else {
				got = append(got, p.Endpoint.String())
			}
		}
		endsSessions := change.PrivateKey != nil || change.ListenPort != nil || change.ReplacePeers
		if !slices.Equal(got, test.want) || due != (len(test.want) > 0) || endsSessions {
			t.Errorf("%s: the change is %+v", test.name, change)
		}
	}
}

func TestAPeerWhoseSessionIsLostIsAddedAgain(t *testing.T) {
	key, now := Key{1}, time.Now()
	peers := []Peer{{Key: Key{2}, Addr: netip.MustParseAddr("10.197.0.2"), Outside: netip.MustParseAddr("192.0.2.2")}}
	for handshake, isLost := range map[time.Time]bool{
		{}:                        false,
		now.Add(-2 * time.Minute): false,
		now.Add(time.Second):      false,
		now.Add(-4 * time.Minute): true,
		now.AddDate(1, 0, 0):      true,
	} {
		device := &wgtypes.Device{PublicKey: key.PublicKey(), Peers: []wgtypes.Peer{{PublicKey: Key{2}, LastHandshakeTime: handshake}}}
		change, due := changes(device, key, Config{Peers: peers}, peers, sessions(nil).update(device, now).lost(now))
		isRenewed := len(change.Peers) == 2 && change.Peers[0].Remove && change.Peers[1].Endpoint != nil
		if due != isLost || isRenewed != isLost {
			t.Errorf("after a handshake at %s, the change is %+v", handshake, change)
		}
	}
}

func TestAPeerIsReachedWhileItsSessionLasts(t *testing.T) {
	now := time.Now()
	device := &wgtypes.Device{Peers: []wgtypes.Peer{
		{PublicKey: Key{1}, LastHandshakeTime: now.Add(-2 * time.Minute)},
		{PublicKey: Key{2}, LastHandshakeTime: now.Add(-4 * time.Minute)},
		{PublicKey: Key{3}},
	}}
	peers := []Peer{{Name: "a", Key: Key{1}}, {Name: "b", Key: Key{2}}, {Name: "c", Key: Key{3}}, {Name: "d", Key: Key{4}}}
	if got := sessions(nil).update(device, now).reached(peers, now); !slices.Equal(got, []string{"a"}) {
		t.Errorf("the reached peers are %q", got)
	}
}

func TestAStepOfTheClockEndsNoSession(t *testing.T) {
	for _, step := range []time.Duration{10 * time.Minute, -10 * time.Minute} {
		now := time.Now()
		device := &wgtypes.Device{Peers: []wgtypes.Peer{{PublicKey: Key{1}, LastHandshakeTime: now}}}
		known := sessions(nil).update(device, now)

		now = now.Add(2 * time.Minute)
		device.Peers[0].LastHandshakeTime = now.Add(step)
		known = known.update(device, now)
		if lost := known.lost(now.Add(sessionLife - time.Second)); len(lost) > 0 {
			t.Errorf("with a handshake that is dated %s from now, the lost sessions are %v, want none", step, lost)
		}

		now = now.Add(sessionLife)
		if lost := known.update(device, now).lost(now); len(lost) != 1 {
			t.Errorf("%s after the last handshake, the lost sessions are %v, want that one", sessionLife, lost)
		}
	}
}
