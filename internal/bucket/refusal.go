package bucket

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"unicode"

	"waypoint/api/backuppb"
	"waypoint/errs"
)

// refusal is a store's answer that is no success. Its exported fields are decoded from the XML of S3's errors.
type refusal struct {
	Code    string
	Message string
	Region  string // the region of the bucket, if the store names it

	store     *backuppb.Store
	isOfBlock bool
	method    string
	status    int
}

// Refusal returns the HTTP status and the code with which a store has refused a request, or 0 for other errors.
func Refusal(err error) (status int, code string) {
	if refused, isRefusal := errors.AsType[*refusal](err); isRefusal {
		return refused.status, refused.Code
	}
	return 0, ""
}

func (r *refusal) kind() errs.Kind {
	switch {
	case r.isOfBlock || r.noBucket():
		return errs.Invalid
	case r.status == http.StatusNotFound:
		return errs.NotFound
	case r.isTemporary():
		return errs.Unavailable
	}
	return errs.Invalid
}

// isTemporary reports whether the same request may succeed a moment later.
func (r *refusal) isTemporary() bool {
	switch {
	case r.isFull() || r.status == http.StatusNotImplemented:
		return false
	case r.Code == "RequestTimeout" || r.Code == "OperationAborted": // S3 sends these with 400 and 409.
		return true
	}
	return r.status >= http.StatusInternalServerError || r.status == http.StatusTooManyRequests ||
		r.status == http.StatusRequestTimeout
}

// namesOtherRegion reports whether the store has said that the bucket is in another region than the configured region.
func (r *refusal) namesOtherRegion() bool { return r.Region != "" && r.Region != r.store.GetRegion() }

func (r *refusal) aboutRegion() bool {
	if r.namesOtherRegion() && (r.status == http.StatusMovedPermanently || r.status == http.StatusBadRequest) {
		return true
	}
	switch r.Code {
	case "AuthorizationHeaderMalformed", "PermanentRedirect", "InvalidRegion", "InvalidRegionName",
		"IllegalLocationConstraintException":
		return true
	}
	return false
}

func (r *refusal) aboutKey() bool {
	return r.Code == "InvalidAccessKeyId" || r.Code == "SignatureDoesNotMatch"
}

func (r *refusal) noBucket() bool { return r.Code == "NoSuchBucket" }

// isFull knows the answers of Ceph and MinIO. S3 itself has no quotas, and so no code for them.
func (r *refusal) isFull() bool {
	return r.status == http.StatusInsufficientStorage || strings.HasSuffix(r.Code, "QuotaExceeded")
}

// IsFull reports whether an error says that the bucket has no room.
func IsFull(err error) bool {
	refused, isRefusal := errors.AsType[*refusal](err)
	return isRefusal && refused.isFull()
}

// IsMissing reports whether an error says that the store has no such bucket.
func IsMissing(err error) bool {
	refused, isRefusal := errors.AsType[*refusal](err)
	return isRefusal && refused.noBucket()
}

func (r *refusal) Error() string {
	answer := cmp.Or(r.Code, fmt.Sprintf("status %d", r.status))
	if r.Message != "" {
		answer += ": " + strings.TrimRight(r.Message, ". \n")
	}
	return fmt.Sprintf("%s (%s)", r.meaning(), printable(answer))
}

// meaning says what is wrong in the terms of the backup block, or of the command that sets up the cluster's bucket.
func (r *refusal) meaning() string {
	key := DescribeKey(r.store)
	switch {
	case r.store.GetGateway():
		return "the store does not work" // Callers name the place.
	case !r.isOfBlock && r.aboutRegion():
		return fmt.Sprintf(`the bucket is not in region %s: use "waypoint backup setup" with -region=%s`,
			r.store.GetRegion(), cmp.Or(printable(r.Region), "REGION"))
	case r.aboutRegion() && r.namesOtherRegion():
		return fmt.Sprintf("the bucket is not in region %s: set region = %q in the backup block",
			r.store.GetRegion(), printable(r.Region))
	case r.aboutRegion():
		return fmt.Sprintf(`the store refuses region %s: check "region" and "endpoint" in the backup block`,
			r.store.GetRegion())
	case r.aboutKey():
		return "the store does not accept " + key
	case r.isFull():
		return "the bucket is full: give it more room"
	case r.noBucket():
		return "the store has no bucket " + r.store.GetBucket()
	case r.Code == "RequestTimeTooSkewed":
		return "the clock of this machine differs too much from that of the store"
	case r.kind() == errs.NotFound:
		return "it is missing"
	case r.status == http.StatusForbidden && r.method != http.MethodPut:
		return key + " may not do that"
	case r.status == http.StatusForbidden:
		return key + " may not write there"
	}
	return r.store.GetEndpoint() + " refuses the request"
}

// printable makes a store's text fit into one short line.
func printable(text string) string {
	const maxRunes = 200
	oneLine := strings.Join(strings.Fields(text), " ")
	runes := slices.DeleteFunc([]rune(oneLine), func(r rune) bool { return !unicode.IsPrint(r) })
	return string(runes[:min(len(runes), maxRunes)])
}

// DescribeKey names a key by the end of its ID, as the tools of AWS do. The whole ID stays hidden, because viewers
// can read the output of jobs.
func DescribeKey(store *backuppb.Store) string {
	const shown = 4
	id := []rune(store.GetAccessKeyId())
	return "the key ..." + printable(string(id[max(0, len(id)-shown):]))
}
