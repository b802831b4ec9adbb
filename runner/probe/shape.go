package probe

import (
	"hash/fnv"
	"io"
	"mime"
	"net/http"
	"slices"
)

// This file recognizes an app that has opened its port, and is still starting.

const (
	// maxBody is how many bytes of an answer are read.
	maxBody = 64 << 10
	// shortNotice is the largest size of an answer that says no more than "starting up".
	shortNotice = 512
)

// shape is all that is kept of the body of an answer.
type shape struct {
	mediaType string
	size      int64 // at most maxBody
	sum       uint64
}

// readShape reads the beginning of a body, but nothing of a stream of events.
func readShape(answer *http.Response) (s shape) {
	s.mediaType, _, _ = mime.ParseMediaType(answer.Header.Get("Content-Type")) // An invalid type counts as none.
	if s.mediaType == "text/event-stream" {
		return s
	}

	hash := fnv.New64a()
	s.size, _ = io.Copy(hash, io.LimitReader(answer.Body, maxBody)) // What has arrived in time counts.
	s.sum = hash.Sum64()
	return s
}

// isNoticeInPlaceOf reports whether a short text has replaced a page, or an answer of another type. Other answers may
// shrink as they like: after a restore, a list can be empty.
func (s shape) isNoticeInPlaceOf(before shape) bool {
	if s.size > shortNotice {
		return false
	}
	if s.mediaType != before.mediaType {
		return 2*s.size < before.size
	}
	return s.mediaType == "text/html" && 10*s.size < before.size
}

// differsFrom ignores the contents, because a nonce makes those differ at each request.
func (s shape) differsFrom(other shape) bool {
	return s.mediaType != other.mediaType || s.size != other.size
}

// seemsReplaced reports whether a path has a good status, but a notice or the answer of another path instead of its own.
func seemsReplaced(paths []Path, p Path) bool {
	if !isStillGood(p) {
		return false
	}

	// Redirects to one page are judged by isFunnel.
	hasLostItsDifference := func(other Path) bool {
		isOwnPage := other.App == p.App && isStillGood(other) && other.pageAfter() != p.pageAfter()
		return isOwnPage && other.shapeAfter == p.shapeAfter && other.shapeBefore.differsFrom(p.shapeBefore)
	}
	return p.shapeAfter.isNoticeInPlaceOf(p.shapeBefore) || slices.ContainsFunc(paths, hasLostItsDifference)
}

func isStillGood(p Path) bool { return hasWorked(p) && class(p.After) == class(p.Before) }

// holdsForHalf reports whether a test holds for half of the paths that have worked in an app. Not all need to show a
// start, because an app may answer its health check throughout.
func holdsForHalf(paths []Path, app string, test func(Path) bool) bool {
	all, found := 0, 0
	for _, p := range paths {
		if p.App != app || !hasWorked(p) {
			continue
		}
		all++
		if test(p) {
			found++
		}
	}
	return found > 0 && 2*found >= all
}

// isPlaceholder reports whether a path gets the answer that stands in for many of its app's pages.
func isPlaceholder(paths []Path, p Path) bool {
	isReplaced := func(p Path) bool { return seemsReplaced(paths, p) }
	return isReplaced(p) && holdsForHalf(paths, p.App, isReplaced)
}

// IsStarting reports whether one of the judged paths is newly unavailable, or gets a placeholder.
func IsStarting(paths []Path) bool {
	return slices.ContainsFunc(paths, func(p Path) bool { return p.Placeholder || (p.Worse && isUnavailable(p.After)) })
}

// IsMostlyAway reports whether half of an app's paths get a placeholder, are unavailable, or are not found. Some apps
// register their routes late in their start.
func IsMostlyAway(paths []Path) bool {
	isAway := func(p Path) bool { return p.Placeholder || isUnavailable(p.After) || p.After == http.StatusNotFound }
	return slices.ContainsFunc(paths, func(p Path) bool { return holdsForHalf(paths, p.App, isAway) })
}
