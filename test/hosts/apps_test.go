//go:build hosts

package hosts

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"slices"
	"strings"
	"sync"
)

// notes is the app in testdata/notes, or another one with the same requests, at a URL.
type notes string

func (n notes) Write(ctx context.Context, client *http.Client, name string) error {
	_, err := request(ctx, client, http.MethodPost, string(n), "name="+name, http.StatusCreated)
	return err
}

func (n notes) Missing(ctx context.Context, client *http.Client, names []string) ([]string, error) {
	list, err := get(ctx, client, string(n)+"?list")
	return without(names, strings.Fields(list)), err
}

// guestbook is the example of that name, at a URL.
type guestbook string

func (g guestbook) Write(ctx context.Context, client *http.Client, name string) error {
	_, err := request(ctx, client, http.MethodPost, string(g), "name="+name, http.StatusSeeOther)
	return err
}

func (g guestbook) Missing(ctx context.Context, client *http.Client, names []string) ([]string, error) {
	list, err := get(ctx, client, string(g)+"entries")
	return without(names, strings.Fields(list)), err
}

// without returns those of the names that a list lacks.
func without(names, list []string) []string {
	slices.Sort(list)
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		_, found := slices.BinarySearch(list, name)
		return found
	})
}

// wordpress is the site in examples/wordpress. A record is an uploaded picture, and a post that shows it.
type wordpress struct {
	url      string
	cookies  http.CookieJar
	nonce    string
	pictures sync.Map // the URLs by the names of the records
}

// installWordPress fills in the form of a new site, and logs in.
func installWordPress(ctx context.Context, client *http.Client, address string) (*wordpress, error) {
	const user, password = "admin", "example-admin-password"
	cookies, err := cookiejar.New(nil)
	if err != nil {
		return nil, err
	}
	client.Jar = cookies
	form := url.Values{"weblog_title": {"Lab"}, "admin_email": {"admin@example.com"}, "user_name": {user},
		"admin_password": {password}, "admin_password2": {password}}
	_, err = request(ctx, client, http.MethodPost, address+"wp-admin/install.php?step=2", form.Encode(), http.StatusOK)
	if err != nil {
		return nil, err
	}
	form = url.Values{"log": {user}, "pwd": {password}}
	_, err = request(ctx, client, http.MethodPost, address+"wp-login.php", form.Encode(), http.StatusFound)
	if err != nil {
		return nil, err
	}
	nonce, err := get(ctx, client, address+"wp-admin/admin-ajax.php?action=rest-nonce")
	return &wordpress{url: address, cookies: cookies, nonce: nonce}, err
}

// call uses the REST API. A call with a body is a POST, which must create something.
func (w *wordpress) call(ctx context.Context, client *http.Client, route, kind string, body []byte, reply any) error {
	method, status := http.MethodPost, http.StatusCreated
	if body == nil {
		method, status = http.MethodGet, http.StatusOK
	}
	req, err := http.NewRequestWithContext(ctx, method, w.url+"?rest_route=/wp/v2/"+route, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("X-WP-Nonce", w.nonce)
	req.Header.Set("Content-Type", kind)
	req.Header.Set("Content-Disposition", "attachment; filename="+req.URL.Query().Get("title")+".png")
	for _, cookie := range w.cookies.Cookies(req.URL) {
		req.AddCookie(cookie)
	}
	answer, err := Send(client, req, status)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(answer), reply)
}

func (w *wordpress) Write(ctx context.Context, client *http.Client, name string) error {
	var picture struct {
		ID  int    `json:"id"`
		URL string `json:"source_url"`
	}
	err := w.call(ctx, client, "media&_fields=id,source_url&title=picture-"+name, "image/png", Picture(name), &picture)
	if err != nil {
		return err
	}
	w.pictures.Store(name, picture.URL)
	post := fmt.Appendf(nil, `{"status": "publish", "title": %q, "featured_media": %d}`, name, picture.ID)
	return w.call(ctx, client, "posts&_fields=id", "application/json", post, new(any))
}

// Missing also looks for the confirmed pictures whose posts have failed.
func (w *wordpress) Missing(ctx context.Context, client *http.Client, names []string) ([]string, error) {
	var uploaded, intact []string
	for name := range w.pictures.Range {
		uploaded = append(uploaded, name.(string))
	}
	posts, err := w.slugs(ctx, client, "posts")
	if err != nil {
		return nil, err
	}
	media, err := w.slugs(ctx, client, "media")
	if err != nil {
		return nil, err
	}
	for _, name := range uploaded {
		address, _ := w.pictures.Load(name)
		file, err := get(ctx, client, address.(string))
		if err != nil {
			return nil, err
		}
		if file == string(Picture(name)) && slices.Contains(media, "picture-"+name) {
			intact = append(intact, name)
		}
	}
	return append(without(names, posts), without(uploaded, intact)...), nil
}

// slugs lists all posts or all media.
func (w *wordpress) slugs(ctx context.Context, client *http.Client, kind string) (slugs []string, err error) {
	for {
		var page []struct{ Slug string }
		// The pages overlap by one item, because WordPress refuses a page behind the last one.
		route := fmt.Sprintf("%s&_fields=slug&orderby=id&order=asc&per_page=100&offset=%d", kind, len(slugs)/100*99)
		if err := w.call(ctx, client, route, "", nil, &page); err != nil {
			return nil, err
		}
		for _, item := range page {
			slugs = append(slugs, item.Slug)
		}
		if len(page) < 100 {
			return slugs, nil
		}
	}
}
