package gossip

import (
	"bytes"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	// useAfter is how long after a replacement all running nodes accept the new key.
	useAfter = 3 * time.Second
	// retireAfter is how long after a replacement they all use the new key. Both times are checked every rejoinEvery.
	retireAfter = useAfter + 2*rejoinEvery
)

// keys are the keys that this node accepts. The node uses the newest key, except for a moment after
// a replacement.
type keys struct {
	ring *memberlist.Keyring

	mu       sync.Mutex
	newest   []byte
	replaced time.Time
}

func newKeys(key []byte) (*keys, error) {
	ring, err := memberlist.NewKeyring(nil, key)
	return &keys{ring: ring, newest: key}, err
}

func (k *keys) replace(key []byte, alone bool, now time.Time) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if bytes.Equal(key, k.newest) {
		return nil
	}
	if err := k.ring.AddKey(key); err != nil {
		return err
	}
	k.newest = key
	k.replaced = now
	if alone {
		return k.ring.UseKey(key)
	}
	return nil
}

// advance uses the newest key and forgets the others when it is time to.
func (k *keys) advance(now time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	all := k.ring.GetKeys()
	age := now.Sub(k.replaced)
	if len(all) == 1 || age < useAfter {
		return
	}
	_ = k.ring.UseKey(k.newest) // It fails only for a key that is not in the ring.
	if age < retireAfter {
		return
	}
	// The keys are removed from the end, because the library would otherwise move keys that this loop still reads.
	all = k.ring.GetKeys()
	for i := len(all) - 1; i > 0; i-- {
		_ = k.ring.RemoveKey(all[i]) // It fails only for the key in use, which is the first.
	}
}
