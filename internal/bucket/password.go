package bucket

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"

	"waypoint/api/bucketpb"
)

// Password returns the password of a repository of restic or pgBackRest. It is derived, so that the recovery file opens
// all repositories, also those that are made later. Never change the derivation.
func Password(secrets *bucketpb.Secrets, place bucketpb.Place) string {
	return Derive(secrets, "password "+place.Path())
}

// Derive returns a secret in hex that depends only on the identity and a purpose.
func Derive(secrets *bucketpb.Secrets, purpose string) string {
	mac := hmac.New(sha256.New, []byte(secrets.GetIdentity()))
	mac.Write([]byte(purpose))
	return hex.EncodeToString(mac.Sum(nil))
}
