package provider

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
	"strings"

	"github.com/libdns/cloudflare"
	"github.com/libdns/libdns"

	"waypoint/protocol"
)

// cloudflareAPI is the backend for Cloudflare. It is also the HTTP client of libdns, whose gaps it closes there.
type cloudflareAPI struct {
	settings Settings
	library  *cloudflare.Provider
	zones    map[string]string // by the names of records

	filter  string // the name to which lists are narrowed
	failure error  // of the last request; libdns drops it when it looks for a TXT record to delete
}

// zoneOf returns the closest zone that has a name.
func (c *cloudflareAPI) zoneOf(ctx context.Context, name string) (string, error) {
	if c.library == nil || c.failure != nil {
		// The library never forgets the ID of a zone, which changes if the zone is created anew.
		c.library = &cloudflare.Provider{APIToken: c.settings.Token, HTTPClient: c}
		c.zones = map[string]string{}
	}
	for zone := strings.TrimPrefix(name, "*."); c.zones[name] == ""; _, zone, _ = strings.Cut(zone, ".") {
		if !strings.Contains(zone, ".") {
			return "", errors.New("the token sees no zone with this name at Cloudflare: give it Zone:Read and DNS:Edit there")
		}
		c.filter = zone
		found, err := c.library.ListZones(ctx)
		if err != nil {
			return "", err
		}
		if len(found) > 0 {
			c.zones[name] = zone
		}
	}
	return c.zones[name], nil
}

func (c *cloudflareAPI) list(ctx context.Context, name string) (records []record, err error) {
	zone, err := c.zoneOf(ctx, name)
	if err != nil {
		return nil, err
	}
	c.filter = name
	found, err := c.library.GetRecords(ctx, zone)
	for _, r := range found {
		if rr := r.RR(); libdns.AbsoluteName(rr.Name, zone) == name {
			records = append(records, record{name, rr.Type, rr.Data})
		}
	}
	return records, err
}

func (c *cloudflareAPI) add(ctx context.Context, r record) error {
	zone, err := c.zoneOf(ctx, r.name)
	if err == nil {
		_, err = c.library.AppendRecords(ctx, zone, r.in(zone))
	}
	return err
}

func (c *cloudflareAPI) remove(ctx context.Context, r record) error {
	zone, err := c.zoneOf(ctx, r.name)
	if err == nil {
		_, err = c.library.DeleteRecords(ctx, zone, r.in(zone))
	}
	return cmp.Or(err, c.failure)
}

func (r record) in(zone string) []libdns.Record {
	name := libdns.RelativeName(r.name, zone)
	return []libdns.Record{libdns.RR{Name: name, Type: r.kind, Data: r.value, TTL: protocol.ProviderTTL}}
}

// Do implements cloudflare.HTTPClient. It narrows lists to one name, because libdns reads only the first page of
// zones, and fails on a zone with any record that it cannot parse.
func (c *cloudflareAPI) Do(req *http.Request) (_ *http.Response, err error) {
	defer func() { c.failure = err }()
	query := req.URL.Query()
	if req.Method == http.MethodGet && !query.Has("name") {
		query.Set("name", c.filter)
	}
	if base := strings.TrimSuffix(c.settings.CloudflareURL, "/"); base != "" {
		if req.URL, err = url.Parse(base + strings.TrimPrefix(req.URL.Path, "/client/v4")); err != nil {
			return nil, err
		}
		req.Host = req.URL.Host
	}
	req.URL.RawQuery = query.Encode()
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxOutput))
	resp.Body.Close()
	resp.Body = io.NopCloser(bytes.NewReader(body))
	return resp, cmp.Or(err, checkAnswer(resp, body))
}

// checkAnswer returns an error for the answers that libdns must not go on with.
func checkAnswer(resp *http.Response, body []byte) error {
	var answer struct {
		Success bool
		Errors  []struct{ Message string }
		Result  []struct{ Proxied bool }
		Pages   struct {
			Size int `json:"per_page"`
		} `json:"result_info"`
	}
	_ = json.Unmarshal(body, &answer) // Only the result of a list fits, and a page of HTML leaves Success false.
	switch {
	case len(answer.Errors) > 0:
		return fmt.Errorf("the API of Cloudflare answers %s: %s", resp.Status, answer.Errors[0].Message)
	case resp.StatusCode >= http.StatusBadRequest:
		return fmt.Errorf("the API of Cloudflare answers %s", resp.Status)
	case resp.Request.Method == http.MethodGet && (!answer.Success || answer.Pages.Size == 0): // libdns would panic.
		return errors.New("the API of Cloudflare answers with no list")
	}
	for _, r := range answer.Result {
		if r.Proxied { // Records that libdns adds are not proxied, so a round of reboots would turn the proxy off.
			return errors.New(`it is proxied by Cloudflare: set its records to "DNS only", or take it out of dns_names`)
		}
	}
	return nil
}
