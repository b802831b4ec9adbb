package audit

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"path"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/crypto/scrypt"
)

// This file decrypts the objects that describe a repository of restic, as the "References" in its manual specify.

const (
	maxKeyFiles  = 4
	maxKeyFile   = 16 << 10 // bytes
	maxIndexFile = 64 << 20 // bytes, also after decompression; restic begins a new file at about 8 MiB
	// Restic chooses the parameters of scrypt for half a second and 60 MB. These bounds leave room for fast machines.
	maxScryptN, maxScryptR, maxScryptP = 1 << 17, 8, 64

	resticKeySize, resticMACSize = 32, 16
	compressedFormat             = 2 // the first byte of a compressed object
)

// resticKey is a key for AES-256.
type resticKey []byte

// findKey returns the first of the key files that the repository's password opens, and the key in it.
func findKey(ctx context.Context, r repository, names []string) (string, resticKey, error) {
	for _, name := range names[:min(len(names), maxKeyFiles)] {
		text, err := r.read(ctx, name, maxKeyFile)
		if err != nil {
			return "", nil, err
		}
		if key := openKeyFile(text, r.password()); key != nil {
			return name, key, nil
		}
	}
	return "", nil, lack("its object in the folder keys")
}

// openKeyFile returns nil for a wrong password, and for a malformed file.
func openKeyFile(text []byte, password string) resticKey {
	var file struct {
		N, R, P    int
		Salt, Data []byte
	}
	err := json.Unmarshal(text, &file)
	if err != nil || file.N > maxScryptN || file.R < 1 || file.R > maxScryptR || file.P < 1 || file.P > maxScryptP {
		return nil
	}
	derived, err := scrypt.Key([]byte(password), file.Salt, file.N, file.R, file.P, resticKeySize)
	if err != nil {
		return nil
	}
	var master struct{ Encrypt []byte }
	if json.Unmarshal(resticKey(derived).decrypt(file.Data), &master) != nil || len(master.Encrypt) != resticKeySize {
		return nil
	}
	return master.Encrypt
}

// decrypt does not check the MAC at the end. The names of objects show damage, and a wrong key yields no JSON.
func (k resticKey) decrypt(sealed []byte) []byte {
	block, err := aes.NewCipher(k)
	if err != nil || len(sealed) < aes.BlockSize+resticMACSize {
		return nil
	}
	plain := sealed[aes.BlockSize : len(sealed)-resticMACSize]
	cipher.NewCTR(block, sealed[:aes.BlockSize]).XORKeyStream(plain, plain)
	return plain
}

// readJSON returns the text of an index file or a snapshot.
func (k resticKey) readJSON(ctx context.Context, r repository, name string) ([]byte, error) {
	sealed, err := r.read(ctx, name, maxIndexFile)
	if err != nil {
		return nil, err
	}
	if sum := sha256.Sum256(sealed); hex.EncodeToString(sum[:]) != path.Base(name) {
		return nil, errDamaged(name)
	}
	plain := k.decrypt(sealed)
	if len(plain) == 0 || plain[0] != compressedFormat {
		return plain, nil
	}
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxIndexFile))
	if err != nil {
		return nil, err
	}
	defer decoder.Close()
	text, err := decoder.DecodeAll(plain[1:], nil)
	if err != nil {
		return nil, errDamaged(name)
	}
	return text, nil
}
