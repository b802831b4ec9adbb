package images

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"

	"waypoint/errs"
)

const maxTagLength = 128

var validTag = regexp.MustCompile(`^\w[\w.-]*$`)

// listTags sends the tags that this machine has of a repository. It begins after the tag in the parameter "last", and
// sends at most "n" tags.
func (h *handler) listTags(r *request) error {
	list, err := h.store.listTags(r.repository)
	if err != nil {
		return err
	}
	if len(list) == 0 {
		return errs.New(errs.NotFound,
			"this registry has no tags of %s: those of other machines are listed there", r.repository)
	}
	query := r.URL.Query()
	list = slices.DeleteFunc(list, func(tag string) bool { return tag <= query.Get("last") })
	if query.Has("n") {
		n, err := strconv.Atoi(query.Get("n"))
		if err != nil || n < 0 {
			return errs.New(errs.Invalid, "n must be a number of tags, not %.20q", query.Get("n"))
		}
		if n > 0 && n < len(list) {
			last := url.QueryEscape(list[n-1])
			r.w.Header().Set("Link", fmt.Sprintf(`</v2/%s/tags/list?n=%d&last=%s>; rel="next"`, r.repository, n, last))
		}
		list = list[:min(n, len(list))]
	}
	r.w.Header().Set("Content-Type", "application/json")
	r.w.WriteHeader(http.StatusOK)
	answer := map[string]any{"name": r.repository, "tags": list}
	_ = json.NewEncoder(r.w).Encode(answer) // This fails only if the client has gone.
	return nil
}
