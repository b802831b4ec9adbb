package bucket

import (
	"time"

	"waypoint/api/backuppb"
	"waypoint/api/bucketpb"
	"waypoint/errs"
	"waypoint/internal/backup"
)

// SetupWait is how long a server may take to try a store.
const SetupWait = 20 * time.Second

// ParseStore returns the store that a user has described. All but the location, "s3://BUCKET/PATH", may be empty.
func ParseStore(location, endpoint, region, ca string) (*backuppb.Store, error) {
	name, dir, isValid := backup.ParseLocation(location)
	if !isValid {
		return nil, errs.New(errs.Invalid, "the bucket must be like s3://BUCKET/PATH, not %q", location)
	}
	store := &backuppb.Store{Bucket: name, Path: dir, Ca: ca}
	backup.SetEndpoint(store, endpoint, region)
	return store, backup.CheckStore(store)
}

// Protection says whether a bucket keeps what was deleted.
type Protection struct {
	Versioning string `json:"versioning,omitempty"` // "on", "off" or "unknown"; empty if the store was not tried
	// DeletesVersions is "yes", "no" or "unknown" for the store's key, if Versioning is "on".
	DeletesVersions string `json:"deletesVersions,omitempty"`
}

// ProtectionOf returns what a setup has found out.
func ProtectionOf(answer *bucketpb.SetupResponse) (p Protection) {
	p.Versioning = map[bucketpb.Versioning]string{
		bucketpb.Versioning_VERSIONING_UNSPECIFIED: "unknown",
		bucketpb.Versioning_VERSIONING_OFF:         "off",
		bucketpb.Versioning_VERSIONING_ON:          "on",
	}[answer.GetVersioning()]
	switch deletion := answer.GetVersionDeletion(); {
	case deletion == bucketpb.VersionDeletion_VERSION_DELETION_ALLOWED:
		p.Versioning, p.DeletesVersions = "on", "yes"
	case deletion == bucketpb.VersionDeletion_VERSION_DELETION_REFUSED:
		p.Versioning, p.DeletesVersions = "on", "no"
	case p.Versioning == "on":
		p.DeletesVersions = "unknown"
	}
	return p
}

// Describe says whether the backups survive somebody who has the store's key. It returns "" if that was not tried.
func (p Protection) Describe() string {
	const danger = "root on a machine can delete all backups"
	switch {
	case p.DeletesVersions == "no":
		return "The bucket keeps versions, and this key cannot delete them."
	case p.DeletesVersions == "yes":
		return "The bucket keeps versions, but this key can delete them, so " + danger + ". Forbid it s3:DeleteObjectVersion."
	case p.Versioning == "on":
		return "The bucket keeps versions. It is unknown whether this key can delete them: make sure that it cannot."
	case p.Versioning == "off":
		return "The bucket keeps no versions, so " + danger + ". Turn versioning on, if the store has it."
	case p.Versioning == "unknown":
		return "The store does not say whether the bucket keeps versions. If not, " + danger + "."
	}
	return ""
}
