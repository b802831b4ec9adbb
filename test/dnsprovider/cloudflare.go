// Package dnsprovider has DNS providers for tests: a mock of Cloudflare's API on loopback, and a program that keeps
// its records in a file.
//
// It must not know what the records are for.
package dnsprovider

import (
	"cmp"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// Token is the only token that the providers accept.
const Token = "s3cret-token-of-the-provider"

// Record is a record as the API shows it.
type Record struct {
	ID      string         `json:"id"`
	Name    string         `json:"name"`
	Type    string         `json:"type"`
	Content string         `json:"content"`
	TTL     int            `json:"ttl"`
	Proxied bool           `json:"proxied"`
	Data    map[string]any `json:"data,omitempty"`
}

// Cloudflare is the part of version 4 of the API that lists zones, and lists, creates and deletes records.
type Cloudflare struct {
	URL string

	mu        sync.Mutex
	zones     []string // their names are also their IDs
	records   []Record
	lastID    int
	intercept func(http.ResponseWriter, *http.Request) bool
}

// NewCloudflare serves empty zones until the test ends.
func NewCloudflare(t *testing.T, zones ...string) *Cloudflare {
	c := &Cloudflare{zones: zones}
	routes := http.NewServeMux()
	routes.HandleFunc("GET /client/v4/zones", c.listZones)
	routes.HandleFunc("GET /client/v4/zones/{zone}/dns_records", c.list)
	routes.HandleFunc("POST /client/v4/zones/{zone}/dns_records", c.create)
	routes.HandleFunc("DELETE /client/v4/zones/{zone}/dns_records/{id}", c.delete)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c.mu.Lock()
		defer c.mu.Unlock()
		if r.Header.Get("Authorization") != "Bearer "+Token {
			refuse(w, http.StatusForbidden, 10000, "Authentication error")
		} else if c.intercept == nil || !c.intercept(w, r) {
			routes.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	c.URL = server.URL + "/client/v4"
	return c
}

// Intercept sets a function that sees each request first, and reports whether it has answered it.
func (c *Cloudflare) Intercept(fn func(http.ResponseWriter, *http.Request) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.intercept = fn
}

// Fail makes all requests fail with a message that has the token, or ends that.
func (c *Cloudflare) Fail(fail bool) {
	c.Intercept(func(w http.ResponseWriter, _ *http.Request) bool {
		if fail {
			refuse(w, http.StatusTooManyRequests, 971, "out of order for "+Token)
		}
		return fail
	})
}

// Add adds a record, as the zone's owner would.
func (c *Cloudflare) Add(r Record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.insert(r)
}

// Values returns the contents of the records with a name and type, sorted, without quotes.
func (c *Cloudflare) Values(name, kind string) (values []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.records {
		if r.Name == name && r.Type == kind {
			values = append(values, strings.Trim(r.Content, `"`))
		}
	}
	slices.Sort(values)
	return values
}

func (c *Cloudflare) insert(r Record) Record {
	c.lastID++
	r.ID = strconv.Itoa(c.lastID)
	c.records = append(c.records, r)
	return r
}

func (c *Cloudflare) listZones(w http.ResponseWriter, r *http.Request) {
	found := []any{}
	for _, zone := range c.zones {
		if matches(r, "name", zone) {
			found = append(found, map[string]string{"id": zone, "name": zone})
		}
	}
	page(w, r, found, "20")
}

func (c *Cloudflare) list(w http.ResponseWriter, r *http.Request) {
	found := []any{}
	for _, have := range c.records {
		hasContent := matches(r, "content.exact", have.Content) && strings.Contains(have.Content, r.FormValue("content.contains"))
		if inZone(r, have.Name) && matches(r, "name", have.Name) && matches(r, "type", have.Type) && hasContent {
			found = append(found, have)
		}
	}
	page(w, r, found, "100")
}

func (c *Cloudflare) create(w http.ResponseWriter, r *http.Request) {
	var record Record
	if err := json.NewDecoder(r.Body).Decode(&record); err != nil || record.TTL > 1 && record.TTL < 60 {
		refuse(w, http.StatusBadRequest, 1004, "DNS Validation Error")
		return
	}
	if !inZone(r, record.Name) {
		record.Name = strings.TrimPrefix(record.Name+"."+r.PathValue("zone"), "@.")
	}
	for _, have := range c.records {
		if have.Name == record.Name && have.Type == record.Type && have.Content == record.Content {
			refuse(w, http.StatusBadRequest, 81058, "An identical record already exists.")
			return
		}
	}
	reply(w, map[string]any{"success": true, "result": c.insert(record)})
}

func (c *Cloudflare) delete(w http.ResponseWriter, r *http.Request) {
	i := slices.IndexFunc(c.records, func(have Record) bool { return have.ID == r.PathValue("id") })
	if i < 0 {
		refuse(w, http.StatusNotFound, 81044, "Record does not exist.")
		return
	}
	c.records = slices.Delete(c.records, i, i+1)
	reply(w, map[string]any{"result": map[string]string{"id": r.PathValue("id")}})
}

func inZone(r *http.Request, name string) bool {
	return strings.HasSuffix("."+name, "."+r.PathValue("zone"))
}

func matches(r *http.Request, filter, value string) bool {
	return cmp.Or(r.FormValue(filter), value) == value
}

func page(w http.ResponseWriter, r *http.Request, all []any, defaultSize string) {
	number, _ := strconv.Atoi(cmp.Or(r.FormValue("page"), "1"))
	size, _ := strconv.Atoi(cmp.Or(r.FormValue("per_page"), defaultSize))
	part := all[min(len(all), (number-1)*size):min(len(all), number*size)]
	info := map[string]int{"page": number, "per_page": size, "count": len(part), "total_count": len(all)}
	reply(w, map[string]any{"success": true, "result": part, "result_info": info})
}

func refuse(w http.ResponseWriter, status, code int, message string) {
	w.WriteHeader(status)
	reply(w, map[string]any{"success": false, "errors": []any{map[string]any{"code": code, "message": message}}})
}

func reply(w http.ResponseWriter, body any) {
	_ = json.NewEncoder(w).Encode(body) // The client notices.
}
