package audit

import (
	"cmp"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"path"

	"waypoint/errs"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/crypto/scrypt"
)

// This file decrypts the objects that describe a repository of restic, as the "References" in its manual specify.

const (
	maxKeyFiles  = 4
	maxKeyFile   = 16 << 10 // bytes
	maxIndexFile = 64 << 20 // bytes, also after decompression; restic begins a new file at about 8 MiB
	// Restic chooses the parameters of scrypt for half a second and 60 MB, and a busy machine gets a small N with a large p.
	// So the time is bounded by their product. These bounds leave room for fast machines.
	maxScryptN, maxScryptR, maxScryptP = 1 << 17, 8, 1 << 16
	maxScryptWork                      = 1 << 26

	resticKeySize, resticMACSize = 32, 16
	compressedFormat             = 2 // the first byte of a compressed object
)

// resticKey is a key for AES-256.
type resticKey []byte

// findKey returns the first of the key files that the repository's password opens, and the key in it.
func findKey(ctx context.Context, r repository, names []string) (string, resticKey, error) {
	var failure error = lack("its object in the folder keys")
	if len(names) > maxKeyFiles {
		failure = errs.New(errs.Conflict, "cannot check a repository with more than %d keys", maxKeyFiles)
	}
	for _, name := range names[:min(len(names), maxKeyFiles)] {
		text, err := r.read(ctx, name, maxKeyFile)
		if err != nil {
			return "", nil, err
		}
		key, err := openKeyFile(text, r.password())
		if key != nil {
			return name, key, nil
		}
		failure = cmp.Or(err, failure)
	}
	return "", nil, failure
}

// openKeyFile returns nil for a wrong password, and for a malformed file. An error means that the file may be sound.
func openKeyFile(text []byte, password string) (resticKey, error) {
	var file struct {
		N, R, P    int
		Salt, Data []byte
	}
	err := json.Unmarshal(text, &file)
	if err != nil || min(file.N, file.R, file.P) < 1 {
		return nil, nil
	}
	if file.N > maxScryptN || file.R > maxScryptR || file.P > maxScryptP || file.N*file.R*file.P > maxScryptWork {
		return nil, errs.New(errs.Conflict, "cannot check a repository whose key takes so long to derive (scrypt with N=%d, r=%d, p=%d)",
			file.N, file.R, file.P)
	}
	derived, err := scrypt.Key([]byte(password), file.Salt, file.N, file.R, file.P, resticKeySize)
	if err != nil {
		return nil, nil
	}
	var master struct{ Encrypt []byte }
	if json.Unmarshal(resticKey(derived).decrypt(file.Data), &master) != nil || len(master.Encrypt) != resticKeySize {
		return nil, nil
	}
	return master.Encrypt, nil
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
