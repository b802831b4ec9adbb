package backup

import (
	"cmp"
	"crypto/x509"
	"net/url"
	"path"
	"regexp"
	"strings"

	"waypoint/api/backuppb"
	"waypoint/errs"
)

const maxBucketName = 255

var (
	bucketName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]*$`)
	bucketPath = regexp.MustCompile(`^[a-zA-Z0-9._/=+@-]*$`)
)

// ParseLocation splits "s3://BUCKET/PATH". The path may have only safe characters, and no parts such as "..".
func ParseLocation(location string) (bucket, dir string, ok bool) {
	rest, isS3 := strings.CutPrefix(location, "s3://")
	bucket, dir, _ = strings.Cut(strings.TrimRight(rest, "/"), "/")
	return bucket, dir, isS3 && validLocation(bucket, dir)
}

func validLocation(bucket, dir string) bool {
	isClean := path.Clean("/"+dir) == "/"+dir
	return len(bucket) <= maxBucketName && bucketName.MatchString(bucket) && isClean && bucketPath.MatchString(dir)
}

// SetEndpoint sets the endpoint and the region of a store. The default is Amazon S3 in us-east-1.
func SetEndpoint(store *backuppb.Store, endpoint, region string) {
	store.Region = cmp.Or(region, "us-east-1")
	store.Endpoint = strings.TrimSuffix(cmp.Or(endpoint, "https://s3."+store.Region+".amazonaws.com"), "/")
}

// ValidEndpoint reports whether a URL consists of only the scheme http or https, a host and perhaps a port.
func ValidEndpoint(endpoint string) bool {
	u, err := url.Parse(endpoint)
	if err != nil || u.Hostname() == "" {
		return false
	}
	isHTTP := u.Scheme == "https" || u.Scheme == "http"
	return isHTTP && u.Scheme+"://"+u.Host == endpoint
}

// HasTemporaryKey reports whether the key in an environment belongs to a session that will end.
func HasTemporaryKey(getenv func(string) string) bool {
	return getenv("AWS_SESSION_TOKEN") != "" || IsTemporaryKey(getenv("AWS_ACCESS_KEY_ID"))
}

// IsTemporaryKey reports whether the ID of a key begins like those that AWS STS gives out.
func IsTemporaryKey(id string) bool { return strings.HasPrefix(id, "ASIA") }

// CheckStore returns errs.Invalid unless a store can be the cluster's.
func CheckStore(store *backuppb.Store) error {
	const maxPath = 256 // S3 allows 1,024 bytes, of which the repositories need the rest.
	switch {
	case store.GetGateway() || !validLocation(store.GetBucket(), store.GetPath()) || len(store.GetPath()) > maxPath:
		return errs.New(errs.Invalid, "the place must be like s3://BUCKET/PATH, with a path of up to %d bytes", maxPath)
	case !bucketName.MatchString(store.GetRegion()):
		return errs.New(errs.Invalid, "the region must be a name like us-east-1")
	case !ValidEndpoint(store.GetEndpoint()):
		return errs.New(errs.Invalid, "the endpoint must be like https://HOST or https://HOST:PORT, without a bucket")
	case store.GetCa() != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(store.GetCa())):
		return errs.New(errs.Invalid, "the store's certificate authority must be in the format PEM")
	}
	return nil
}
