// Package datadir reads and writes a node's data directory, so that a node is created
// completely or not at all, and explains what to do when a file is missing or damaged.
// It must not know Raft, gossip or the network.
//
// The files, all of mode 0600 in directories of mode 0700:
//
//	lock            held by the process that uses the directory
//	pending.json    a bootstrap, join or recovery that has not finished; gone afterwards
//	node.key        private key, PEM
//	node.crt        certificate, PEM, with those of its CA and of older ones
//	ca.crt          the CAs of the cluster's nodes, PEM; there are two only while the CA is replaced
//	ca.key          the CA's private key, sealed with root.keyring, and its certificates, to renew node.crt
//	root.keyring    the keys that seal the secrets in the state
//	gossip.key      32 bytes in hex
//	raft/           Raft's log and snapshots
//	uploads/        folders that users have sent; see package upload/store
//	audit.log       who has changed what, and audit.log.1 and so on; see package rpc/audit
//	addresses.json  where this node listened and the others were, for the next start
//	node.json       who this node is; written last, so its presence means complete
package datadir

import (
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"waypoint/errs"
	"waypoint/internal/atomicfile"
	"waypoint/internal/seal"
)

// The names of the files.
const (
	fileLock      = "lock"
	filePending   = "pending.json"
	fileKey       = "node.key"
	fileCert      = "node.crt"
	fileCA        = "ca.crt"
	fileCAKey     = "ca.key"
	fileKeyring   = "root.keyring"
	fileGossip    = "gossip.key"
	fileAddresses = "addresses.json"
	fileNode      = "node.json"
	dirRaft       = "raft"
	fileProbe     = ".probe" // exists for a moment only
)

// probeSize is the size of the probe file in bytes, at least a block.
const probeSize = 64 << 10

// format is the version of node.json that this build writes and reads.
const format = 1

// GossipKeySize is the size of a gossip key in bytes: AES-256.
const GossipKeySize = 32

// certificate is the type of a PEM block.
const certificate = "CERTIFICATE"

const (
	fileMode = 0o600
	dirMode  = 0o700
)

// Node is the content of node.json.
type Node struct {
	Format    int    `json:"format"`
	ClusterID string `json:"cluster_id"`
	NodeID    string `json:"node_id"`
	Name      string `json:"name"`
	// Release is the oldest release that may open the data, with any patch. A release that is on probation leaves it
	// as it is, so it can be empty.
	Release string `json:"release,omitempty"`
	// Epoch is the epoch of the state when the node was made. The current epoch is in the state.
	Epoch string `json:"epoch,omitempty"`
}

// Material is everything that makes a node this node. Certificates and key are
// in DER, the key as PKCS #8.
type Material struct {
	Node      Node
	Key       []byte
	Certs     [][]byte // the node's certificate, then those that clients need to verify it
	Trusted   [][]byte // the CAs of nodes
	Keyring   *seal.Keyring
	GossipKey []byte
}

// Dir is a data directory that this process holds locked.
type Dir struct {
	path string
	lock *os.File
}

// Initialized reports whether the directory holds a node, which may be damaged.
func Initialized(path string) bool { return exists(filepath.Join(path, fileNode)) }

// Open locks an existing directory.
func Open(path string) (*Dir, error) {
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return nil, errs.New(errs.NotFound,
			"data directory %s does not exist; start the node with -bootstrap or -join-token first", path)
	}
	return lock(path)
}

// Create makes the directory if it is missing, locks it, and checks that it
// holds no node.
func Create(path string) (*Dir, error) {
	if err := os.MkdirAll(path, dirMode); err != nil {
		return nil, fmt.Errorf("make data directory: %w", err)
	}
	if err := os.Chmod(path, dirMode); err != nil {
		return nil, fmt.Errorf("keep data directory private: %w", err)
	}
	d, err := lock(path)
	if err != nil {
		return nil, err
	}
	if err := d.checkNoNode(); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

// checkNoNode refuses a directory that holds a node or a part of one. An unfinished
// bootstrap or join is not a node.
func (d *Dir) checkNoNode() error {
	if exists(d.file(fileNode)) {
		node, err := d.node()
		if err != nil {
			return err
		}
		return errs.New(errs.AlreadyExists, "data directory %s already holds node %s of cluster %s; "+
			"start it without -bootstrap, -join-token and -restore, or choose another directory",
			d.path, node.NodeID, node.ClusterID)
	}
	if exists(d.file(filePending)) {
		return nil
	}
	nodeFiles := []string{fileKey, fileCert, fileGossip, dirRaft}
	hasNodeFile := slices.ContainsFunc(nodeFiles, func(name string) bool { return exists(d.file(name)) })
	if !hasNodeFile && exists(d.file(fileKeyring)) {
		return errs.New(errs.Conflict, "data directory %s only holds %s, "+
			"which opens the secrets of a cluster but does not contain it: "+
			"to restore the cluster from a snapshot archive, move the file elsewhere, "+
			"and start a node with -restore and -keyring", d.path, fileKeyring)
	}
	for _, name := range nodeFiles {
		if exists(d.file(name)) {
			return errs.New(errs.Conflict, "data directory %s holds %s but no %s: it is a damaged node; "+
				"restore the file or choose another directory", d.path, name, fileNode)
		}
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

func (d *Dir) file(name string) string { return filepath.Join(d.path, name) }

// Path returns the directory itself.
func (d *Dir) Path() string { return d.path }

// Raft returns the directory of Raft's files.
func (d *Dir) Raft() string { return d.file(dirRaft) }

// Close unlocks the directory. It unlocks explicitly, because a child process that is just being started
// may still have the lock file open.
func (d *Dir) Close() error {
	return errors.Join(syscall.Flock(int(d.lock.Fd()), syscall.LOCK_UN), d.lock.Close())
}

// Peek is Load and Addresses without the lock, for use beside a running node.
func Peek(path string) (*Material, *Addresses, error) {
	d := &Dir{path: path}
	m, err := d.Load()
	if err != nil {
		return nil, nil, err
	}
	addrs, err := d.Addresses()
	return m, addrs, err
}

// Load reads the node's files. Its errors name the file and what to do.
func (d *Dir) Load() (*Material, error) {
	p, err := d.Pending()
	if errs.Is(err, errs.PermissionDenied) {
		return nil, err
	}
	if p != nil && p.Operation == recovery {
		return nil, errs.New(errs.Conflict,
			"data directory %s holds a recovery that did not finish: run \"waypoint server recover\" again", d.path)
	}
	return d.load()
}

func (d *Dir) load() (*Material, error) {
	if _, err := os.Lstat(d.file(fileNode)); errors.Is(err, fs.ErrNotExist) {
		return nil, d.incomplete()
	}
	node, err := d.node()
	if err != nil {
		return nil, err
	}
	m := &Material{Node: node}
	if m.Key, err = readPEM(d.file(fileKey), "PRIVATE KEY"); err != nil {
		return nil, d.Damaged(fileKey, err)
	}
	if m.Certs, err = readCertificates(d.file(fileCert)); err != nil {
		return nil, d.Damaged(fileCert, err)
	}
	if m.Trusted, err = readCertificates(d.file(fileCA)); err != nil {
		return nil, d.Damaged(fileCA, err)
	}
	if m.Keyring, err = seal.Load(d.file(fileKeyring)); err != nil {
		return nil, d.Damaged(fileKeyring, err)
	}
	if m.GossipKey, err = readHex(d.file(fileGossip)); err != nil {
		return nil, d.Damaged(fileGossip, err)
	}
	return m, nil
}

func (d *Dir) incomplete() error {
	if exists(d.file(filePending)) {
		return errs.New(errs.Conflict,
			"data directory %s holds a bootstrap, join or restore that did not finish; run the same command again",
			d.path)
	}
	if err := d.checkNoNode(); err != nil {
		return err
	}
	return errs.New(errs.NotFound, "data directory %s holds no node; start it with -bootstrap or -join-token first",
		d.path)
}

func (d *Dir) node() (Node, error) {
	var n Node
	if err := readJSON(d.file(fileNode), &n); err != nil {
		return n, d.Damaged(fileNode, err)
	}
	if n.Format != format {
		return n, errs.New(errs.Conflict,
			"%s has format %d, this build reads format %d: use the release that wrote it or a later one",
			d.file(fileNode), n.Format, format)
	}
	if n.ClusterID == "" || n.NodeID == "" {
		return n, d.Damaged(fileNode, errors.New("the id of the cluster or node is missing"))
	}
	return n, nil
}

// Save writes the node's files and completes a bootstrap or join. It writes node.json
// last.
func (d *Dir) Save(m *Material) error {
	if err := d.SaveKey(m.Key); err != nil {
		return err
	}
	if err := d.SaveCertificate(m.Certs); err != nil {
		return err
	}
	if err := d.SaveTrusted(m.Trusted); err != nil {
		return err
	}
	if err := d.SaveKeyring(m.Keyring); err != nil {
		return err
	}
	if err := d.SaveGossipKey(m.GossipKey); err != nil {
		return err
	}
	m.Node.Format = format
	if err := writeJSON(d.file(fileNode), m.Node); err != nil {
		return err
	}
	if err := os.Remove(d.file(filePending)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return atomicfile.SyncDir(d.path)
}

// SetRelease sets Node.Release.
func (d *Dir) SetRelease(node *Node, release string) error {
	if node.Release == release {
		return nil
	}
	node.Release = release
	if err := writeJSON(d.file(fileNode), node); err != nil {
		return fmt.Errorf("record the release that runs this node: %w", err)
	}
	return nil
}

// SaveKey writes the node's private key alone.
func (d *Dir) SaveKey(der []byte) error {
	return writePEM(d.file(fileKey), &pem.Block{Type: "PRIVATE KEY", Bytes: der})
}

func readJSON(path string, v any) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, v)
}

func writeJSON(path string, v any) error {
	data, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.Write(path, append(data, '\n'), fileMode)
}

func readPEM(path, kind string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(data)
	if block == nil || block.Type != kind {
		return nil, fmt.Errorf("it holds no PEM block %q", kind)
	}
	return block.Bytes, nil
}

// readCertificates returns the certificates in a file, at least one.
func readCertificates(path string) (certs [][]byte, err error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != certificate {
			return nil, fmt.Errorf("it holds a PEM block %q", block.Type)
		}
		certs = append(certs, block.Bytes)
	}
	if len(certs) == 0 {
		return nil, fmt.Errorf("it holds no PEM block %q", certificate)
	}
	return certs, nil
}

func certificates(ders [][]byte) (blocks []*pem.Block) {
	for _, der := range ders {
		blocks = append(blocks, &pem.Block{Type: certificate, Bytes: der})
	}
	return blocks
}

func writePEM(path string, blocks ...*pem.Block) error {
	var data []byte
	for _, block := range blocks {
		data = append(data, pem.EncodeToMemory(block)...)
	}
	return atomicfile.Write(path, data, fileMode)
}

func readHex(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	key, err := hex.DecodeString(strings.TrimSpace(string(data)))
	if err == nil && len(key) != GossipKeySize {
		err = fmt.Errorf("it holds %d bytes instead of %d", len(key), GossipKeySize)
	}
	return key, err
}
