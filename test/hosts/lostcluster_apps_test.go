//go:build hosts

package hosts

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// guestbookApp is examples/guestbook at a URL.
type guestbookApp string

func (g guestbookApp) Write(ctx context.Context, client *http.Client, name string) error {
	_, err := request(ctx, client, http.MethodPost, string(g), "name="+name, http.StatusSeeOther)
	return err
}

func (g guestbookApp) Missing(ctx context.Context, client *http.Client, names []string) ([]string, error) {
	entries, err := get(ctx, client, string(g)+"entries")
	return without(names, strings.Fields(entries)), err
}

// giteaPackages is the site of deployGitea. A record is a package with a picture: a file, and then rows in SQLite.
type giteaPackages struct{}

const giteaAPI = "http://ann:example-password@gitea." + Domain + "/api/"

func (giteaPackages) fileURL(name string) string {
	return giteaAPI + "packages/ann/generic/" + name + "/1/picture.png"
}

func (g giteaPackages) Write(ctx context.Context, client *http.Client, name string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, g.fileURL(name), strings.NewReader(string(Picture(name))))
	if err != nil {
		return err
	}
	_, err = Send(client, req, http.StatusCreated)
	return err
}

// Missing fails if any package lacks its file.
func (g giteaPackages) Missing(ctx context.Context, client *http.Client, names []string) ([]string, error) {
	var listed []string
	for number := 1; ; number++ {
		text, err := get(ctx, client, fmt.Sprintf("%sv1/packages/ann?limit=50&page=%d", giteaAPI, number))
		if err != nil {
			return nil, err
		}
		var page []struct{ Name string }
		if err := json.Unmarshal([]byte(text), &page); err != nil || len(page) == 0 {
			return without(names, listed), err
		}
		for _, item := range page {
			if err := hasPicture(ctx, client, g.fileURL(item.Name), item.Name); err != nil {
				return nil, err
			}
			listed = append(listed, item.Name)
		}
	}
}

// restoredWordPress is a site that may lack its newest pictures altogether.
type restoredWordPress struct{ *wordpress }

// Missing fails if any row of a picture lacks its file.
func (w restoredWordPress) Missing(ctx context.Context, client *http.Client, names []string) ([]string, error) {
	media, err := w.slugs(ctx, client, "media")
	if err != nil {
		return nil, err
	}
	for _, slug := range media {
		name := strings.TrimPrefix(slug, "picture-")
		address, isKnown := w.pictures.Load(name)
		if !isKnown {
			return nil, fmt.Errorf("the upload of %s was never confirmed", slug)
		}
		if err := hasPicture(ctx, client, address.(string), name); err != nil {
			return nil, err
		}
	}
	posts, err := w.slugs(ctx, client, "posts")
	posts = slices.DeleteFunc(posts, func(name string) bool { return !slices.Contains(media, "picture-"+name) })
	return without(names, posts), err
}

func hasPicture(ctx context.Context, client *http.Client, url, name string) error {
	file, err := get(ctx, client, url)
	if err == nil && file != string(Picture(name)) {
		err = fmt.Errorf("%s is not the file that was uploaded", url)
	}
	return err
}
