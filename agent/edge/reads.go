package edge

import (
	"errors"
	"net/http"
	"path"
	"strings"
	"time"

	"waypoint/api/copiespb"
	"waypoint/fsm/state"
	"waypoint/fsm/state/handover"
)

// This file has what is special about a read, which is a request with a safe method. A read may write too, as an
// "unsubscribe" link does, so its answer waits for copies. But most reads write nothing, and a site is down without them.
// So the writer asks no copy while its files are unchanged, and a read fails only if its write could be lost otherwise.

const (
	// readAheadOfReads is readAheadTime for a read, whose confirmation mostly costs less than waiting for the body.
	readAheadOfReads = 500 * time.Microsecond
	// soleWriterTimeout is how long a read waits for a volume without confirmers, before its answer leaves anyway.
	soleWriterTimeout = 2 * time.Second
)

// errReadAgain says that an answer must be dropped, and that the read should go to the volume's present writer.
var errReadAgain = errors.New("the volume may have lost what the read has written")

// isStatic reports whether an answer is a file that the app has only handed out. The path must name the file, because a
// handler can write, and then answer with a file such as "unsubscribed.html".
func isStatic(request *http.Request, response *http.Response) bool {
	status := response.StatusCode
	if status != http.StatusOK && status != http.StatusPartialContent && status != http.StatusNotModified {
		return false
	}

	// An app that has made an answer for one visitor keeps caches from sharing it.
	caching := strings.ToLower(strings.Join(response.Header["Cache-Control"], ","))
	isUnshared := strings.Contains(caching, "no-store") || strings.Contains(caching, "private")
	if isUnshared || response.Header["Set-Cookie"] != nil {
		return false
	}

	if isAssetPath(request.URL.Path) {
		// A route such as "/unsubscribe/NAME" matches any name, and answers with a page.
		kind := response.Header.Get("Content-Type")
		return !strings.HasPrefix(kind, "text/html") && !strings.HasPrefix(kind, "application/json")
	}

	switch strings.ToLower(path.Ext(request.URL.Path)) {
	case ".html", ".htm", ".txt", ".xml", ".json", ".webmanifest", ".csv", ".pdf", ".zip", ".gz":
		// Frameworks generate these too, and give them an ETag. Only a file has a time of modification, which a 304 may omit.
		isDated := response.Header["Last-Modified"] != nil ||
			(status == http.StatusNotModified && request.Header["If-Modified-Since"] != nil)
		return isDated && request.URL.RawQuery == ""
	}
	return false
}

// isAssetPath reports whether a path names a file of a kind that pages embed.
func isAssetPath(name string) bool {
	switch strings.ToLower(path.Ext(name)) {
	case ".css", ".js", ".mjs", ".map", ".wasm", ".woff", ".woff2", ".ttf", ".otf", ".eot",
		".png", ".jpg", ".jpeg", ".gif", ".webp", ".avif", ".svg", ".ico", ".mp3", ".ogg", ".wav", ".mp4", ".webm":
		return true
	}
	return false
}

// isDormant reports whether a volume waits for a machine or a user, while no app can write to it.
func isDormant(tx *state.Tx, v *copiespb.Volume) bool {
	isWriterDown := !tx.MachineStatus(v.GetWriter()).Reachable
	if v.GetPhase() != copiespb.Volume_PHASE_HANDOVER {
		return isWriterDown && len(v.GetConfirmers()) == 0
	}

	// The former writer reports in the new generation once it has stopped its apps.
	return isWriterDown || handover.Current(v, v.GetWriter()) != nil
}

// isSoleWriter reports whether the writer of v still writes in that generation, and has no confirmers.
func isSoleWriter(tx *state.Tx, v *copiespb.Volume) bool {
	current := tx.Copies(v.GetId())
	return current.GetGeneration() == v.GetGeneration() && len(current.GetConfirmers()) == 0
}

// isLoss reports whether a claim has failed because writes may be gone, and not because nobody has answered.
func isLoss(err error) bool {
	return errors.Is(err, errWritesLost) || errors.Is(err, errRebooted) || errors.Is(err, errDeposed)
}
