package projectfile

import (
	"cmp"
	"crypto/x509"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"

	"waypoint/api/backuppb"
	"waypoint/internal/amount"
	"waypoint/internal/hclfile"
)

const (
	day = 24 * time.Hour
	// defaultKeep is how long backups are kept unless their block says so.
	defaultKeep = 14 * day
	// minPassword is the length of the shortest password for backups.
	minPassword = 12
)

// storeBlock is what all backup blocks have. They include it as their remain field.
type storeBlock struct {
	To              string    `hcl:"to,optional"` // "s3://BUCKET/PATH" in an S3-compatible store; default: the cluster's other machines
	ToRange         hcl.Range `hcl:"to,attr_value_range"`
	Every           string    `hcl:"every,optional"` // time between backups, such as "1h"; default: "1d"
	EveryRange      hcl.Range `hcl:"every,attr_value_range"`
	Keep            string    `hcl:"keep,optional"` // how long backups are kept; default: "14d"
	KeepRange       hcl.Range `hcl:"keep,attr_value_range"`
	Endpoint        string    `hcl:"endpoint,optional"` // URL of the store; default: Amazon S3 in the region
	EndpointRange   hcl.Range `hcl:"endpoint,attr_value_range"`
	Region          string    `hcl:"region,optional"` // of the bucket; default: "us-east-1"
	CA              string    `hcl:"ca,optional"`     // PEM certificates to check the endpoint with, as in file("ca.pem"); default: the usual authorities
	CARange         hcl.Range `hcl:"ca,attr_value_range"`
	AccessKeyID     string    `hcl:"access_key_id,optional"`     // default: AWS_ACCESS_KEY_ID in the environment of the runner that deploys, unless it is temporary; else the stored key
	SecretAccessKey string    `hcl:"secret_access_key,optional"` // default: AWS_SECRET_ACCESS_KEY there
	Password        string    `hcl:"password,optional"`          // that backups are encrypted with; default for a volume: the cluster makes one; for a database: none
	PasswordRange   hcl.Range `hcl:"password,attr_value_range"`
}

// Backup is what all backup blocks say.
type Backup struct {
	// Store is never nil. Its keys are empty if neither the block nor the environment has them: that is
	// no mistake in the file, which may be deployed from another machine.
	Store       *backuppb.Store
	KeySource   KeySource
	Every, Keep time.Duration
}

// KeySource says where the key of a store is from, if it has one.
type KeySource int

// The sources of keys.
const (
	KeyInBlock       KeySource = iota
	KeyInEnvironment           // AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, which may be set for another purpose
	KeyIsTemporary             // likewise, and it belongs to a session that ends
)

func (b *storeBlock) keySource(options Options) KeySource {
	const temporaryPrefix = "ASIA" // of the IDs that AWS STS gives out
	switch {
	case b.AccessKeyID != "":
		return KeyInBlock
	case options.getenv("AWS_SESSION_TOKEN") != "" || strings.HasPrefix(options.getenv("AWS_ACCESS_KEY_ID"), temporaryPrefix):
		return KeyIsTemporary
	}
	return KeyInEnvironment
}

// evaluate evaluates the attributes that all backup blocks have; at is the position of the block. It adds
// the keys and the password to the project's secrets.
func (b *storeBlock) evaluate(l *loader, at hcl.Range) (Backup, hcl.Diagnostics) {
	every, diags := longDuration("every", b.Every, day, b.EveryRange)
	keep, d := longDuration("keep", b.Keep, max(defaultKeep, every), b.KeepRange)
	if diags = append(diags, d...); !diags.HasErrors() && keep < every {
		diags = append(diags, hclfile.Invalid(b.KeepRange, "Invalid duration", `"keep" must be at least as long as "every".`))
	}
	store := &backuppb.Store{Password: b.Password}
	if b.Password != "" && len(b.Password) < minPassword && !l.project.isPlaceholder(b.Password) {
		diags = append(diags, hclfile.Invalid(b.PasswordRange, "Password too short", "Use at least "+strconv.Itoa(minPassword)+" characters, or leave it to the cluster."))
	}
	if b.To != "" {
		diags = append(diags, b.bucket(l, store, at)...)
	} else if b.Endpoint+b.Region+b.CA+b.AccessKeyID+b.SecretAccessKey != "" {
		diags = append(diags, hclfile.Invalid(at, "Missing bucket", `The block describes a store: name the bucket too, as in to = "s3://BUCKET/PATH".`))
	}
	for _, secret := range []string{store.GetSecretAccessKey(), store.GetPassword()} {
		if secret != "" {
			l.project.Secrets["backup."+strconv.Itoa(len(l.project.Secrets))] = secret
		}
	}
	return Backup{Store: store, KeySource: b.keySource(l.options), Every: every, Keep: keep}, diags
}

var (
	bucketName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]{0,254}$`)
	bucketPath = regexp.MustCompile(`^[a-zA-Z0-9._/=+@-]*$`)
)

// bucket sets the fields of a store that is an S3 bucket.
func (b *storeBlock) bucket(l *loader, store *backuppb.Store, at hcl.Range) hcl.Diagnostics {
	var diags hcl.Diagnostics
	check := func(ok bool, value string, at hcl.Range, summary, detail string) {
		if !ok && !l.project.isPlaceholder(value) {
			diags = append(diags, hclfile.Invalid(at, summary, detail))
		}
	}
	rest, isS3 := strings.CutPrefix(b.To, "s3://")
	store.Bucket, store.Path, _ = strings.Cut(strings.TrimRight(rest, "/"), "/")
	clean := store.Path == "" || path.Clean("/"+store.Path) == "/"+store.Path
	check(isS3 && bucketName.MatchString(store.Bucket) && bucketPath.MatchString(store.Path) && clean, b.To, b.ToRange, "Invalid store",
		`"to" must be like "s3://BUCKET/PATH", not `+strconv.Quote(b.To)+`. The URL of a store other than Amazon S3 belongs in "endpoint".`)

	store.Region = cmp.Or(b.Region, "us-east-1")
	store.Endpoint = strings.TrimSuffix(cmp.Or(b.Endpoint, "https://s3."+store.Region+".amazonaws.com"), "/")
	u, err := url.Parse(store.Endpoint)
	check(err == nil && (u.Scheme == "https" || u.Scheme == "http") && u.Hostname() != "" && u.Scheme+"://"+u.Host == store.Endpoint,
		b.Endpoint, cmp.Or(b.EndpointRange, at), "Invalid endpoint", `The endpoint must be like "https://HOST" or "https://HOST:PORT", without a bucket or a user.`)

	store.Ca = b.CA
	check(b.CA == "" || x509.NewCertPool().AppendCertsFromPEM([]byte(b.CA)), b.CA, b.CARange, "Invalid certificate",
		`"ca" must be the text of PEM certificates, as in file("ca.pem").`)

	store.AccessKeyId, store.SecretAccessKey = b.AccessKeyID, b.SecretAccessKey
	if b.AccessKeyID+b.SecretAccessKey == "" {
		store.AccessKeyId, store.SecretAccessKey = l.options.getenv("AWS_ACCESS_KEY_ID"), l.options.getenv("AWS_SECRET_ACCESS_KEY")
	} else if b.AccessKeyID == "" || b.SecretAccessKey == "" {
		diags = append(diags, hclfile.Invalid(at, "Incomplete key", `Set both "access_key_id" and "secret_access_key", or neither.`))
	}
	return diags
}

// isPlaceholder reports whether a text may stand for a variable that has no value; see Options.
func (p *Project) isPlaceholder(text string) bool { return len(p.Missing) > 0 && text == "1" }

func (o Options) getenv(name string) string {
	for _, entry := range slices.Backward(o.Environ) {
		if value, ok := strings.CutPrefix(entry, name+"="); ok {
			return value
		}
	}
	return ""
}

// longDuration parses an optional duration of at least a minute, which may begin with days: "14d", "1d12h".
func longDuration(name, text string, otherwise time.Duration, at hcl.Range) (time.Duration, hcl.Diagnostics) {
	if text == "" {
		return otherwise, nil
	}
	if d, err := amount.ParseSpan(text); err == nil && d >= time.Minute {
		return d, nil
	}
	return otherwise, hcl.Diagnostics{hclfile.Invalid(at, "Invalid duration",
		strconv.Quote(name)+` must be a duration of at least a minute, such as "30m", "12h" or "14d", not `+strconv.Quote(text)+".")}
}
