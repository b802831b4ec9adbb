package programs

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"waypoint/internal/releaselist"
)

const (
	sumsFile        = "SHA256SUMS"
	downloadTimeout = 20 * time.Minute
)

// Release is a release whose files can be downloaded.
type Release struct {
	Name     string            // such as "0.5.0"
	URL      string            // of the folder with the files of "make release"
	Key      string            // see version.Key; if it is set, the folder must have a signed list
	Progress func(file string) // It is called before the download of programs.
}

// fileFor returns the name of the file that has the programs for an architecture.
func (r *Release) fileFor(arch string, asPackage bool) string {
	if asPackage {
		return fmt.Sprintf("waypoint_%s_%s.deb", r.Name, arch)
	}
	return fmt.Sprintf("waypoint_%s_linux_%s.tar.gz", r.Name, arch)
}

// download returns the programs in a file of the release, if the file has the right checksum.
func (r *Release) download(ctx context.Context, file, arch string) (*Set, error) {
	r.Progress(file)
	sums, err := r.get(ctx, sumsFile)
	if err != nil {
		return nil, fmt.Errorf("get %s: %w", sumsFile, err)
	}
	if err := r.checkSigned(ctx, sums); err != nil {
		return nil, err
	}
	wanted := sumOf(string(sums), file)
	if wanted == "" {
		return nil, releaselist.RefusalError(sumsFile + " does not list it")
	}
	data, err := r.get(ctx, file)
	if err != nil {
		return nil, err
	}
	if fmt.Sprintf("%x", sha256.Sum256(data)) != wanted {
		return nil, releaselist.RefusalError("its checksum is not the one in " + sumsFile + ", so it is damaged or was changed")
	}
	if strings.HasSuffix(file, ".deb") {
		return &Set{Package: newFile("waypoint.deb", data)}, nil
	}
	found, err := readArchive(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	set, err := choose(found, arch)
	if set == nil && err == nil {
		return nil, fmt.Errorf("it has no programs for linux/%s", arch)
	}
	return set, err
}

// checkSigned refuses checksums that the publisher has not signed for this release.
func (r *Release) checkSigned(ctx context.Context, sums []byte) error {
	if r.Key == "" {
		return nil
	}
	list, err := releaselist.Fetch(ctx, strings.TrimSuffix(r.URL, "/")+"/"+releaselist.FileName, r.Key)
	if err != nil {
		return err
	}
	entry, err := list.Find(r.Name)
	if err != nil {
		return err
	}
	if fmt.Sprintf("%x", sha256.Sum256(sums)) != entry.Sums {
		return releaselist.RefusalError(sumsFile + " is not the one that the publisher has signed, so it is damaged or was changed")
	}
	return nil
}

// adviseAfter says what to do after a download has failed.
func adviseAfter(err error) string {
	// Nothing checks the programs that -from names, so it is no way around a refusal.
	if _, isRefused := errors.AsType[releaselist.RefusalError](err); isRefused {
		return "do not install these files by hand either, and tell whoever runs that server"
	}
	return "try again, or name the programs with -from"
}

// sumOf returns a file's hash in the output of sha256sum, or "".
func sumOf(sums, file string) string {
	for line := range strings.Lines(sums) {
		fields := strings.Fields(line)
		if len(fields) == 2 && fields[1] == file {
			return fields[0]
		}
	}
	return ""
}

func (r *Release) get(ctx context.Context, file string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(r.URL, "/")+"/"+file, nil)
	if err != nil {
		return nil, err
	}
	// Some servers call an archive's compression its encoding, which the client would then undo.
	request.Header.Set("Accept-Encoding", "identity")
	client := &http.Client{Timeout: downloadTimeout, CheckRedirect: releaselist.CheckRedirect}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the server answers with status %d", response.StatusCode)
	}
	return readAll(response.Body)
}
