package call

import (
	"encoding/base64"
	"sort"

	"google.golang.org/protobuf/proto"

	"waypoint/errs"
	"waypoint/fsm/state"
)

// pageBytes is how many bytes of rows an answer has, about. Clients take 4 MiB by default, and the last
// row may be a large one.
const pageBytes = 2 << 20

// PageRequest is what all requests for lists have in common.
type PageRequest interface {
	// GetPageSize returns how many rows the answer may have; 0: as many as fit.
	GetPageSize() uint32
	// GetPageToken returns the token that came with the rows before, empty for the first ones.
	GetPageToken() string
}

// PageLimit returns how many rows of a list Page needs to answer a request; 0: all.
func PageLimit(req PageRequest) int {
	if req.GetPageSize() == 0 || req.GetPageToken() != "" {
		return 0
	}
	return int(req.GetPageSize()) + 1
}

// Page returns the part of a list that a request asks for, as show makes it of the rows, and the token
// for the next part; it is empty after the last one. The rows are sorted by state.Position. Rows that come
// or go between two requests do not matter to the others.
func Page[R any, A proto.Message](req PageRequest, rows []R, show func(R) A) (page []A, next string, err error) {
	after, err := base64.RawURLEncoding.DecodeString(req.GetPageToken())
	if err != nil {
		return nil, "", errs.New(errs.Invalid, "the page token is malformed: send the next_page_token of the answer before, or none")
	}
	if len(after) > 0 {
		rows = rows[sort.Search(len(rows), func(i int) bool { return state.Position(rows[i]) > string(after) }):]
	}
	size := 0
	for i, row := range rows {
		shown := show(row)
		size += proto.Size(shown)
		if i > 0 && (size > pageBytes || i == int(req.GetPageSize())) {
			return page, base64.RawURLEncoding.EncodeToString([]byte(state.Position(rows[i-1]))), nil
		}
		page = append(page, shown)
	}
	return page, "", nil
}

// Same shows a row as it is.
func Same[A proto.Message](row A) A { return row }
