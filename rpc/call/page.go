package call

import (
	"encoding/base64"
	"sort"

	"google.golang.org/protobuf/proto"

	"waypoint/errs"
	"waypoint/fsm/state"
)

// pageBytes is about how many bytes of rows an answer has. It leaves room for one large row, because
// clients accept 4 MiB by default.
const pageBytes = 2 << 20

// PageRequest is what all requests for lists have in common.
type PageRequest interface {
	// GetPageSize returns how many rows the answer may have. With 0, the answer has as many rows as fit.
	GetPageSize() uint32
	// GetPageToken returns the token that came with the previous page. It is empty for the first page.
	GetPageToken() string
}

// PageLimit returns how many rows of a list Page needs to answer a request. It returns 0 if Page needs all rows.
func PageLimit(req PageRequest) int {
	if req.GetPageSize() == 0 || req.GetPageToken() != "" {
		return 0
	}
	return int(req.GetPageSize()) + 1
}

// Page returns the page of a list that a request asks for, with each row converted by show, and the token
// for the next page, which is empty after the last page. The rows must be sorted by state.Position. If rows are
// added or removed between two requests, no other row is skipped or repeated.
func Page[R any, A proto.Message](req PageRequest, rows []R, show func(R) A) (page []A, next string, err error) {
	after, err := base64.RawURLEncoding.DecodeString(req.GetPageToken())
	if err != nil {
		return nil, "", errs.New(errs.Invalid,
			"the page token is malformed: send the next_page_token of the answer before, or none")
	}
	if len(after) > 0 {
		start := sort.Search(len(rows), func(i int) bool { return state.Position(rows[i]) > string(after) })
		rows = rows[start:]
	}
	size := 0
	for i, row := range rows {
		shown := show(row)
		size += proto.Size(shown)
		full := size > pageBytes || i == int(req.GetPageSize())
		if i > 0 && full {
			last := state.Position(rows[i-1])
			return page, base64.RawURLEncoding.EncodeToString([]byte(last)), nil
		}
		page = append(page, shown)
	}
	return page, "", nil
}

// Same shows a row as it is.
func Same[A proto.Message](row A) A { return row }
