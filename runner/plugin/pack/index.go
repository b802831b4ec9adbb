package pack

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"waypoint/internal/textfile"
)

const (
	// publicIndex has a file for each buildpack of the registry, with a line of JSON for each version.
	publicIndex     = "https://raw.githubusercontent.com/buildpacks/registry-index/main"
	downloadTimeout = 10 * time.Minute
)

var registryID = regexp.MustCompile(`^[a-z0-9][a-z0-9.-]*/[a-z0-9][a-z0-9.-]*$`)

// lookUp returns the image with a version of a buildpack, or with the newest one that was not withdrawn.
func lookUp(ctx context.Context, index, id, version string) (string, error) {
	if !registryID.MatchString(id) {
		return "", errors.New("IDs there are like heroku/nodejs")
	}
	namespace, name, _ := strings.Cut(id, "/")
	// The index spreads its files over folders by the length and the first letters of the name.
	folder := strconv.Itoa(len(name))
	if len(name) == 3 {
		folder += "/" + name[:2]
	} else if len(name) > 3 {
		folder = name[:2] + "/" + name[2:4]
	}
	lines, err := get(ctx, index+"/"+folder+"/"+namespace+"_"+name, maxText)
	if err != nil {
		return "", err
	}
	type entry struct {
		Version, Addr string
		Yanked        bool
	}
	var best entry
	for line := range bytes.Lines(bytes.TrimSpace(lines)) {
		var e entry
		if err := json.Unmarshal(line, &e); err != nil {
			return "", err
		}
		isNewest := best.Addr == "" || compareVersions(e.Version, best.Version) > 0
		if e.Version == version || (version == "" && !e.Yanked && isNewest) {
			best = e
		}
	}
	if best.Addr == "" {
		return "", fmt.Errorf("it has no version %s", cmp.Or(version, "that can be used"))
	}
	return best.Addr, nil
}

// compareVersions compares versions such as 1.10.0. A pre-release is older than its release.
func compareVersions(a, b string) int {
	numbers := func(version string) (list []int) {
		release, _, isPrerelease := strings.Cut(version, "-")
		for part := range strings.SplitSeq(release, ".") {
			n, _ := strconv.Atoi(part)
			list = append(list, n)
		}
		if isPrerelease {
			return append(list, -1)
		}
		return append(list, 0)
	}
	return cmp.Or(slices.Compare(numbers(a), numbers(b)), strings.Compare(a, b))
}

// get downloads at most limit bytes. Errors do not have the URL, which may be secret.
func get(ctx context.Context, address string, limit int) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, downloadTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	var res *http.Response
	if err == nil {
		res, err = http.DefaultClient.Do(req)
	}
	if err != nil {
		return nil, cmp.Or(errors.Unwrap(err), err)
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s answers %d %s", req.URL.Host, res.StatusCode, http.StatusText(res.StatusCode))
	}
	return textfile.ReadRaw(res.Body, limit)
}

// withoutSecrets returns a buildpack's URI without the login and the query that a URL can have.
func withoutSecrets(uri string) string {
	if !strings.HasPrefix(uri, "http://") && !strings.HasPrefix(uri, "https://") {
		return uri
	}
	u, err := url.Parse(uri)
	if err != nil {
		return "a malformed URL"
	}
	u.User = nil
	u.RawQuery = ""
	return u.String()
}
