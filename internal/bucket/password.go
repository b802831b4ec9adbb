package bucket

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"time"

	"waypoint/api/bucketpb"
	"waypoint/internal/ids"
)

// Password returns the password of a repository of restic or pgBackRest. It is derived, so that the recovery file opens
// all repositories, also those that are made later. Never change the derivation.
func Password(secrets *bucketpb.Secrets, place bucketpb.Place) string {
	return Derive(IdentityOf(secrets, place.Folder), "password "+place.Path())
}

// IdentityOf returns the identity with which a folder was written.
func IdentityOf(secrets *bucketpb.Secrets, folder string) string {
	for _, earlier := range secrets.GetEarlier() {
		if folder < earlier.GetNextFolder() {
			return earlier.GetIdentity()
		}
	}
	return secrets.GetIdentity()
}

// IsOwnFolder reports whether a cluster has written one of its folders itself. The others are those of the clusters from
// which it was restored, which may still be alive.
func IsOwnFolder(settings *bucketpb.Settings, folder string) bool {
	begunAt, _ := ids.Time(folder)
	restoredAt := settings.GetRestore().GetStartedAt().AsTime().Truncate(time.Millisecond)
	return folder == settings.GetFolder() || !begunAt.Before(restoredAt)
}

// Derive returns a secret in hex that depends only on an identity and a purpose.
func Derive(identity, purpose string) string {
	mac := hmac.New(sha256.New, []byte(identity))
	mac.Write([]byte(purpose))
	return hex.EncodeToString(mac.Sum(nil))
}

// Signature returns the signature of a text, in hex. Only the holders of the present identity can make and check it.
func Signature(secrets *bucketpb.Secrets, parts []string) string {
	return Derive(secrets.GetIdentity(), fmt.Sprintf("signature %q", parts))
}

// IsSignature reports whether a signature is that of the present identity for a text.
func IsSignature(signature string, secrets *bucketpb.Secrets, parts []string) bool {
	return hmac.Equal([]byte(signature), []byte(Signature(secrets, parts)))
}
