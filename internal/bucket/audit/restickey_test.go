package audit

import (
	"bytes"
	"crypto/aes"
	"encoding/json"
	"slices"
	"testing"

	"golang.org/x/crypto/scrypt"

	"waypoint/test/must"
)

func TestTheKeyThatABusyMachineHasMadeOpens(t *testing.T) {
	const n, r, p = 256, 8, 126
	salt, master := []byte("salt"), bytes.Repeat([]byte{7}, resticKeySize)
	derived, err := scrypt.Key([]byte("password"), salt, n, r, p, resticKeySize)
	must.NoError(t, err)
	plain, err := json.Marshal(map[string][]byte{"encrypt": master})
	must.NoError(t, err)
	data := slices.Concat(make([]byte, aes.BlockSize), plain, make([]byte, resticMACSize))
	resticKey(derived).decrypt(data) // The counter mode encrypts in the same way.
	file, err := json.Marshal(map[string]any{"N": n, "r": r, "p": p, "salt": salt, "data": data})
	must.NoError(t, err)

	if key, err := openKeyFile(file, "password"); !bytes.Equal(key, master) {
		t.Errorf("got the key %x, %v", key, err)
	}
}
