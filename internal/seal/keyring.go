package seal

import (
	"bytes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"

	"golang.org/x/crypto/chacha20poly1305"

	"waypoint/internal/atomicfile"
	"waypoint/internal/textfile"
)

// fileMode allows only the node's user to read the keys.
const fileMode = 0o600

type (
	secret [chacha20poly1305.KeySize]byte
	keyID  [idSize]byte // derived from the secret, so it also serves as a checksum
)

// key is a secret and the keys derived from it.
type key struct {
	secret
	aead  cipher.AEAD
	nonce []byte
}

func newKey(s secret) (k key, err error) {
	sub, err := s.derive("encrypt", chacha20poly1305.KeySize)
	if err != nil {
		return key{}, err
	}
	k.secret = s
	if k.aead, err = chacha20poly1305.NewX(sub); err != nil {
		return key{}, err
	}
	k.nonce, err = s.derive("nonce", sha256.Size)
	return k, err
}

// Keyring holds one or more keys. The active key seals; all keys can open. It is safe for
// concurrent use.
type Keyring struct {
	mu     sync.RWMutex
	keys   map[keyID]key
	active keyID
}

// New returns a keyring with one new random key.
func New() *Keyring {
	var s secret
	// rand.Read never fails. newKey cannot fail either, because the keys that it derives have valid sizes.
	_, _ = rand.Read(s[:])
	k, _ := newKey(s)
	return &Keyring{keys: map[keyID]key{s.id(): k}, active: s.id()}
}

// file is the stored form of a keyring.
type file struct {
	Format int       `json:"format"`
	Active string    `json:"active"` // a key's id
	Keys   []fileKey `json:"keys"`   // sorted by id
}

type fileKey struct {
	ID  string `json:"id"`  // hex
	Key []byte `json:"key"` // base64
}

// Marshal returns the keyring's stored form, which contains the secret keys.
func (k *Keyring) Marshal() ([]byte, error) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	f := file{Format: format, Active: hex.EncodeToString(k.active[:])}
	for id, key := range k.keys {
		f.Keys = append(f.Keys, fileKey{ID: hex.EncodeToString(id[:]), Key: key.secret[:]})
	}
	slices.SortFunc(f.Keys, func(a, b fileKey) int { return bytes.Compare([]byte(a.ID), []byte(b.ID)) })
	data, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		return nil, fmt.Errorf("marshal keyring: %w", err)
	}
	return append(data, '\n'), nil
}

// Parse is the inverse of Marshal. It returns an error if the keyring is corrupt: if a key
// does not match its id, or if the active key is missing.
func Parse(data []byte) (*Keyring, error) {
	var f file
	if err := json.Unmarshal(textfile.NormalizeIfText(data), &f); err != nil {
		// Omit the decoder's error: it may quote the secret content.
		return nil, errors.New("keyring is corrupt: invalid JSON")
	}
	if f.Format != format {
		return nil, fmt.Errorf("keyring has format %d, but this version reads only format %d", f.Format, format)
	}
	k := &Keyring{keys: make(map[keyID]key, len(f.Keys))}
	for _, stored := range f.Keys {
		if len(stored.Key) != chacha20poly1305.KeySize {
			return nil, fmt.Errorf("keyring is corrupt: key %s has %d bytes", stored.ID, len(stored.Key))
		}
		key, err := newKey(secret(stored.Key))
		if err != nil {
			return nil, fmt.Errorf("keyring: %w", err)
		}
		id := key.id()
		if hex.EncodeToString(id[:]) != stored.ID {
			return nil, fmt.Errorf("keyring is corrupt: key %s does not match its ID", stored.ID)
		}
		k.keys[id] = key
		if stored.ID == f.Active {
			k.active = id
		}
	}
	if _, ok := k.keys[k.active]; !ok {
		return nil, fmt.Errorf("keyring is corrupt: the active key %q is missing", f.Active)
	}
	return k, nil
}

// IDs returns the ids of the keys in hex: the active one, and then the others, sorted.
func (k *Keyring) IDs() []string {
	k.mu.RLock()
	defer k.mu.RUnlock()
	ids := []string{hex.EncodeToString(k.active[:])}
	for id := range k.keys {
		if id != k.active {
			ids = append(ids, hex.EncodeToString(id[:]))
		}
	}
	slices.Sort(ids[1:])
	return ids
}

// Add adds the keys of another keyring. The active key stays.
func (k *Keyring) Add(other *Keyring) {
	other.mu.RLock()
	added := maps.Clone(other.keys)
	other.mu.RUnlock()
	k.mu.Lock()
	defer k.mu.Unlock()
	maps.Copy(k.keys, added)
}

// Use makes the key with this id the active one. It returns ErrUnknownKey if there is none.
func (k *Keyring) Use(id string) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	for known := range k.keys {
		if hex.EncodeToString(known[:]) == id {
			k.active = known
			return nil
		}
	}
	return unknownKey(id)
}

// Load reads a keyring from a file.
func Load(path string) (*Keyring, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("load keyring: %w", err)
	}
	k, err := Parse(data)
	if err != nil {
		return nil, fmt.Errorf("load %s: %w", path, err)
	}
	return k, nil
}

// Save writes the keyring to a file that only its owner can read.
func (k *Keyring) Save(path string) error {
	data, err := k.Marshal()
	if err != nil {
		return err
	}
	return atomicfile.Write(path, data, fileMode)
}

func (s secret) id() keyID {
	sum := sha256.Sum256(append([]byte("waypoint key id "), s[:]...))
	return keyID(sum[:idSize])
}
