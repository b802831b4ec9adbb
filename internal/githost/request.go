package githost

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"waypoint/errs"
	"waypoint/internal/outbound"
	"waypoint/version"
)

const (
	maxAnswer = 16 << 20 // bytes
	pageSize  = 100      // Hosts may send smaller pages: those of Gitea have 50 items.
	maxPages  = 40
	maxPasses = 4 // over a list that changes while it is read
)

func (c *Client) get(ctx context.Context, a action, path string, answer any) error {
	_, err := c.call(ctx, a, http.MethodGet, path, nil, answer)
	return err
}

// write sends an object, and makes sure that the answer is one too. A login page may answer with status 200.
func (c *Client) write(ctx context.Context, a action, method, path string, content map[string]any) error {
	body, err := json.Marshal(content)
	if err != nil {
		return fmt.Errorf("%s: %w", a, err)
	}
	_, err = c.call(ctx, a, method, path, body, &struct{}{})
	return err
}

// call makes one request to a path below the API, and decodes the answer.
func (c *Client) call(
	ctx context.Context, a action, method, path string, body []byte, answer any,
) (http.Header, error) {
	req, err := http.NewRequestWithContext(ctx, method, c.api.String()+path, bytes.NewReader(body))
	if err != nil {
		return nil, c.fail(errs.Invalid, a, "the URL of the API is malformed")
	}
	req.Header.Set("Accept", "application/json")
	req.Header.Set("User-Agent", "waypoint/"+version.Build().GetRelease())
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if c.authorization != "" {
		req.Header.Set("Authorization", c.authorization)
	}
	isCacheable := c.cache != nil && method == http.MethodGet
	var cached *cachedAnswer
	if isCacheable {
		cached = c.cache.get(path)
	}
	if cached != nil {
		req.Header.Set("If-None-Match", cached.header.Get("ETag"))
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, c.unreachable(a, err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer+1))
	switch {
	case resp.StatusCode == http.StatusNotModified && cached != nil:
		return cached.header, json.Unmarshal(cached.body, answer)
	case resp.StatusCode/100 != 2:
		return nil, c.refused(a, resp, text)
	case err != nil:
		return nil, c.unreachable(a, err)
	case len(text) > maxAnswer:
		return nil, c.fail(errs.Exhausted, a, "the answer has more than %d MiB", maxAnswer>>20)
	}
	if err := json.Unmarshal(text, answer); err != nil {
		return nil, c.malformed(a)
	}
	if isCacheable {
		c.cache.put(path, resp.Header, answer)
	}
	return resp.Header, nil
}

func (c *Client) unreachable(a action, err error) error {
	switch {
	case errors.Is(err, outbound.ErrPrivate):
		return c.fail(errs.Invalid, a, "%w: let an admin set -git-api", outbound.ErrPrivate)
	case errors.Is(err, context.DeadlineExceeded):
		return c.fail(errs.Unavailable, a, "no answer in time")
	}
	return c.fail(errs.Unavailable, a, "%s", outbound.Explain(err))
}

// listing is a list that the host sends in pages.
type listing[T any] struct {
	action action
	path   string
	query  url.Values
	key    func(T) string // tells the items apart
	// counted is set if the total that a host may announce is exact. GitLab also counts comments that it hides.
	counted bool
}

// all returns the whole list. If an item goes away between two pages, another item moves to a page that was read
// already. So a list of several pages counts only when two passes in a row have found the same items.
func (l listing[T]) all(ctx context.Context, c *Client) ([]T, error) {
	var previous []string
	for range maxPasses {
		items, pages, total, err := l.pass(ctx, c)
		if err != nil {
			return nil, err
		}
		var keys []string
		for _, item := range items {
			keys = append(keys, l.key(item))
		}
		slices.Sort(keys)
		keys = slices.Compact(keys)
		complete := len(keys) == len(items) && (!l.counted || len(items) >= total)
		if complete && (pages == 1 || slices.Equal(keys, previous)) {
			return items, nil
		}
		previous = keys
	}
	return nil, c.fail(errs.Unavailable, l.action, "the list is incomplete, or keeps changing while it is read")
}

// pass reads each page once. The total is what the host announces, or 0. The URLs in the header Link are not used,
// because they may lead to another server.
func (l listing[T]) pass(ctx context.Context, c *Client) (items []T, pages, total int, err error) {
	size := "per_page"
	if c.isGitea() {
		size = "limit"
	}
	for page := 1; page <= maxPages; page++ {
		path := fmt.Sprintf("%s?%s=%d&page=%d&%s", l.path, size, pageSize, page, l.query.Encode())
		var more []T
		header, err := c.call(ctx, l.action, http.MethodGet, strings.TrimSuffix(path, "&"), nil, &more)
		if err != nil {
			return nil, 0, 0, err
		}
		announced := cmp.Or(header.Get("X-Total-Count"), header.Get("X-Total"))
		if more == nil && announced != "0" {
			return nil, 0, 0, c.malformed(l.action)
		}
		items = append(items, more...)
		if len(items) > maxPages*pageSize {
			break
		}
		hasNext := strings.Contains(strings.Join(header.Values("Link"), ","), `rel="next"`)
		// A full page stays the same when the list grows, so its cached header may lack the link.
		mayHaveNext := c.cache != nil && len(more) == pageSize && page < maxPages
		if !hasNext && !mayHaveNext && header.Get("X-Next-Page") == "" {
			total, _ = strconv.Atoi(announced)
			return items, page, total, nil
		}
	}
	return nil, 0, 0, c.fail(errs.Exhausted, l.action, "the list has more than %d pages", maxPages)
}
