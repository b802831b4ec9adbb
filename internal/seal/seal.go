// Package seal encrypts values with a keyring, so that they can be stored and replicated
// without the keys. Sealing is deterministic for the same salt: a retried request produces
// the same bytes.
package seal

import (
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"

	"golang.org/x/crypto/chacha20poly1305"
)

// An envelope is: one byte of format, the id of the key, the nonce, and the
// ciphertext with its tag. Format and key id are authenticated too.
const (
	format     = 1
	idSize     = 8
	headerSize = 1 + idSize
	nonceSize  = chacha20poly1305.NonceSizeX
)

var (
	// ErrUnknownKey means that the keyring does not have the key of an envelope.
	ErrUnknownKey = errors.New("sealed with a key that is not in the keyring")
	// ErrCorrupt means that an envelope is malformed, was modified, or was sealed with a
	// different aad.
	ErrCorrupt = errors.New("sealed value is corrupt or was sealed for another purpose")
)

// Seal encrypts plaintext with the active key. The aad (additional authenticated data) is
// not secret: it binds the value to its purpose, and Open needs the same. The salt hides
// that two requests have sealed the same value.
func (k *Keyring) Seal(plaintext, aad []byte, salt string) ([]byte, error) {
	k.mu.RLock()
	id := k.active
	active, ok := k.keys[id]
	k.mu.RUnlock()
	if !ok {
		return nil, fmt.Errorf("seal: %w", ErrUnknownKey)
	}
	nonce := active.nonceOf([]byte(salt), aad, plaintext)
	envelope := make([]byte, 0, headerSize+nonceSize+len(plaintext)+active.aead.Overhead())
	envelope = append(envelope, format)
	envelope = append(envelope, id[:]...)
	header := envelope[:headerSize:headerSize]
	envelope = append(envelope, nonce...)
	return active.aead.Seal(envelope, nonce, plaintext, join(header, aad)), nil
}

// Open decrypts a sealed value. The error is ErrUnknownKey or ErrCorrupt.
func (k *Keyring) Open(envelope, aad []byte) ([]byte, error) {
	if len(envelope) < headerSize+nonceSize || envelope[0] != format {
		return nil, ErrCorrupt
	}
	k.mu.RLock()
	key, ok := k.keys[keyID(envelope[1:headerSize])]
	k.mu.RUnlock()
	if !ok {
		return nil, unknownKey(KeyOf(envelope))
	}
	header, rest := envelope[:headerSize], envelope[headerSize:]
	plaintext, err := key.aead.Open(nil, rest[:nonceSize], rest[nonceSize:], join(header, aad))
	if err != nil {
		return nil, ErrCorrupt
	}
	return plaintext, nil
}

// KeyOf returns the id of the key that a value was sealed with, in hex. It returns "" if the value is not sealed.
func KeyOf(envelope []byte) string {
	if len(envelope) < headerSize+nonceSize || envelope[0] != format {
		return ""
	}
	return hex.EncodeToString(envelope[1:headerSize])
}

func unknownKey(id string) error { return fmt.Errorf("%w: %s", ErrUnknownKey, id) }

// nonceOf returns a keyed hash of all inputs of an envelope: a nonce repeats only if all
// inputs are the same.
func (k key) nonceOf(parts ...[]byte) []byte {
	h := hmac.New(sha256.New, k.nonce)
	h.Write(join(parts...))
	return h.Sum(nil)[:nonceSize]
}

// derive returns a different key for each purpose.
func (s secret) derive(purpose string, size int) ([]byte, error) {
	return hkdf.Key(sha256.New, s[:], nil, "waypoint seal "+purpose, size)
}

// join concatenates parts unambiguously: different lists never result in the same
// bytes.
func join(parts ...[]byte) []byte {
	var all []byte
	for _, p := range parts {
		all = binary.BigEndian.AppendUint64(all, uint64(len(p)))
		all = append(all, p...)
	}
	return all
}
