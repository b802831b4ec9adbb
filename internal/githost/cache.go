package githost

import (
	"encoding/json"
	"net/http"
	"sync"

	"waypoint/api/gitpb"
)

// Cache keeps answers from one client to the next, so that requests can be conditional. GitHub does not count an
// answer with status 304 toward its rate limit. A Cache is for one repository and one token. The zero value is empty.
type Cache struct {
	mu                sync.Mutex
	current, previous map[string]*cachedAnswer // by path
}

type cachedAnswer struct {
	header http.Header
	body   []byte
}

// UseCache must be called before the client's first request. The cache forgets what its last client has not asked
// for. Only clients for GitHub use it, because the other hosts promise no such exemption.
func (c *Client) UseCache(cache *Cache) {
	if c.kind != gitpb.GitHub {
		return
	}
	cache.mu.Lock()
	defer cache.mu.Unlock()
	cache.previous = cache.current
	cache.current = map[string]*cachedAnswer{}
	c.cache = cache
}

// get returns the last answer for a path, or nil.
func (c *Cache) get(path string) *cachedAnswer {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current[path] == nil {
		c.current[path] = c.previous[path]
	}
	return c.current[path]
}

// put keeps the decoded form of an answer, which is a small part of what the host has sent.
func (c *Cache) put(path string, header http.Header, answer any) {
	body, err := json.Marshal(answer)
	if err != nil || header.Get("ETag") == "" {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.current[path] = &cachedAnswer{header: header, body: body}
}
