package protocol

import (
	"crypto/sha256"
	"encoding/hex"
)

// Fingerprint returns "sha256:" and the hex SHA-256 of a certificate in DER. Clients pin the fingerprint
// of the cluster's certificate authority.
func Fingerprint(der []byte) string {
	sum := sha256.Sum256(der)
	return "sha256:" + hex.EncodeToString(sum[:])
}
