package machine

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"waypoint/api/machinepb"
	"waypoint/internal/atomicfile"
)

// The files of the service's directory.
const (
	keyFile     = "wireguard.key"
	wishFile    = "cluster.json" // a WatchResponse
	membersFile = "swarm.json"   // a list of addresses
)

// store keeps on disk what the service needs to start without a server and before Docker.
type store struct {
	dir string
	// wish and members are what the files have.
	wish    *machinepb.WatchResponse
	members []netip.Addr
}

func (s *store) path(name string) string { return filepath.Join(s.dir, name) }

// load returns what the cluster wanted last, and the swarm's members outside of the mesh. It returns nil for a file
// that does not exist or cannot be read.
func (s *store) load() (*machinepb.WatchResponse, []netip.Addr, error) {
	wishErr := s.read(wishFile, func(data []byte) error {
		wish := &machinepb.WatchResponse{}
		err := protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(data, wish)
		if err == nil {
			s.wish = wish
		}
		return err
	})
	membersErr := s.read(membersFile, func(data []byte) error { return json.Unmarshal(data, &s.members) })
	if membersErr != nil {
		s.members = nil
	}
	return s.wish, s.members, errors.Join(wishErr, membersErr)
}

func (s *store) read(name string, parse func([]byte) error) error {
	data, err := os.ReadFile(s.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = parse(data)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", s.path(name), err)
	}
	return nil
}

// save writes the files whose content has changed. The members come first, because the rules of a wish depend on them.
func (s *store) save(wish *machinepb.WatchResponse, members []netip.Addr) error {
	if !slices.Equal(members, s.members) {
		if err := s.write(membersFile, func() ([]byte, error) { return json.Marshal(members) }); err != nil {
			return err
		}
		s.members = members
	}
	if wish == nil || proto.Equal(wish, s.wish) {
		return nil
	}
	marshal := func() ([]byte, error) { return protojson.MarshalOptions{Multiline: true}.Marshal(wish) }
	if err := s.write(wishFile, marshal); err != nil {
		return err
	}
	s.wish = wish
	return nil
}

func (s *store) write(name string, marshal func() ([]byte, error)) error {
	data, err := marshal()
	if err == nil {
		err = atomicfile.Write(s.path(name), data, 0o600)
	}
	// The name of the temporary file differs each time, and would make each failure look like a new problem.
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		err = pathErr.Err
	}
	if err != nil {
		return fmt.Errorf("save %s, which the next boot needs: %w", s.path(name), err)
	}
	return nil
}

// lasting returns the parts of a wish that still hold after a reboot.
func lasting(wish *machinepb.WatchResponse) *machinepb.WatchResponse {
	m := wish.GetMachine()
	var peers []*machinepb.Peer
	for _, p := range wish.GetPeers() {
		peers = append(peers, &machinepb.Peer{
			Name: p.GetName(), Addr: p.GetAddr(), MeshAddr: p.GetMeshAddr(), PublicKey: p.GetPublicKey(),
		})
	}
	return &machinepb.WatchResponse{
		Machine:        &machinepb.Machine{Name: m.GetName(), Addr: m.GetAddr(), MeshAddr: m.GetMeshAddr()},
		Settings:       wish.GetSettings(),
		Peers:          peers,
		ServerAddrs:    wish.GetServerAddrs(),
		MachineAddrs:   wish.GetMachineAddrs(),
		ServerPorts:    wish.GetServerPorts(),
		ClosedUdpPorts: wish.GetClosedUdpPorts(),
		KeepOffline:    wish.GetKeepOffline(),
	}
}
