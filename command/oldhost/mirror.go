package oldhost

import (
	"archive/tar"
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"waypoint/errs"
	"waypoint/internal/filetree"
)

// Mirror makes a tree equal to a directory of the old host. Like rsync, it goes by the sizes and times of files.
type Mirror struct {
	Shell Shell
	From  string
	To    filetree.Tree
	// Live says that programs are writing to the directory. A later pass copies what they change.
	Live bool
	// Progress is called with the bytes that are copied so far, and with those of the whole pass.
	Progress func(done, total int64)
}

const (
	// A write to mapped memory changes the time of its file only if the page is clean, so the pass begins with a sync.
	beginScript = `date +%s; sync -f "$1"`
	// Both programs exit with 1 if files change meanwhile, which $2 allows.
	listScript = `cd "$1"; find . \( -type f -o -type d -o -type l \) \
		-printf '%y %m %U %G %s %T@\0%p\0%l\0' || [ "$?$2" = 1true ]`
	packScript = `cd "$1"; lenient=; [ "$2" = false ] || lenient=--ignore-failed-read
		tar --create --file=- --format=pax --numeric-owner --blocking-factor=256 $lenient \
			--no-recursion --no-unquote --null --files-from=- || [ "$?$2" = 1true ]`
	// timeStep is more than the resolution of any file system's times.
	timeStep = 3 * time.Second
)

// Run makes one pass. Unless it is live, it then checks that no difference is left.
func (m Mirror) Run(ctx context.Context) error {
	var began int64
	if m.Live {
		text, err := m.Shell.Run(ctx, beginScript, m.From)
		if err == nil {
			began, err = strconv.ParseInt(text, 10, 64)
		}
		if err != nil {
			return err
		}
	}
	d, err := m.compare(ctx)
	if err != nil {
		return err
	}
	if err := filetree.Remove(m.To, d.surplus); err != nil {
		return err
	}
	if err := m.copy(ctx, d, time.Unix(began, 0).Add(-timeStep)); err != nil || m.Live {
		return err
	}
	d, err = m.compare(ctx)
	if left := slices.Concat(d.changed, d.surplus); err == nil && len(left) > 0 {
		return errs.New(errs.Conflict, "%q differs from its copy: stop the program that still writes to it",
			path.Join(m.From, left[0]))
	}
	return err
}

// difference has the paths to copy, with their size, and the paths to remove first.
type difference struct {
	changed, surplus []string
	bytes            int64
}

func (m Mirror) compare(ctx context.Context) (d difference, err error) {
	wanted := map[string]filetree.Entry{}
	read := func(r io.Reader) error { return readListing(bufio.NewReader(r), wanted) }
	if err := m.Shell.Stream(ctx, strings.NewReader(""), read, listScript, m.From, strconv.FormatBool(m.Live)); err != nil {
		return d, err
	}
	if !wanted["."].Mode.IsDir() {
		return d, errs.New(errs.Invalid, "the old host has not listed %s: it needs GNU find", m.From)
	}
	err = filetree.List(m.To, ".", filetree.AllLevels, func(has filetree.Entry) error {
		want, exists := wanted[has.Path]
		isInSurplus := len(d.surplus) > 0 && strings.HasPrefix(has.Path, d.surplus[len(d.surplus)-1]+"/")
		switch {
		case isInSurplus:
		case !exists || want.Mode.Type() != has.Mode.Type():
			d.surplus = append(d.surplus, has.Path)
		case isSame(want, has):
			delete(wanted, has.Path)
		}
		return nil
	})
	// An archive has the root first, and the files of a directory right after it.
	d.changed = slices.SortedFunc(maps.Keys(wanted), func(a, b string) int { return cmp.Compare(treeOrder(a), treeOrder(b)) })
	for _, e := range wanted {
		if e.Mode.IsRegular() {
			d.bytes += e.Size
		}
	}
	return d, err
}

func treeOrder(name string) string {
	if name == "." {
		return ""
	}
	return strings.ReplaceAll(name, "/", "\x00")
}

func isSame(a, b filetree.Entry) bool {
	hasSameContent := !a.Mode.IsRegular() || (a.Size == b.Size && a.ModTime.Equal(b.ModTime))
	return hasSameContent && a.Mode == b.Mode && a.UID == b.UID && a.GID == b.GID && a.Link == b.Link
}

// readListing adds the output of listScript to entries.
func readListing(r *bufio.Reader, entries map[string]filetree.Entry) error {
	types := map[string]fs.FileMode{"d": fs.ModeDir, "l": fs.ModeSymlink}
	for {
		var fields [3]string
		for i := range fields {
			field, err := r.ReadString(0)
			if errors.Is(err, io.EOF) && i == 0 {
				return nil
			}
			if err != nil {
				return fmt.Errorf("read the list of files: %w", err)
			}
			fields[i] = strings.TrimSuffix(field, "\x00")
		}
		e := filetree.Entry{Path: path.Clean(fields[1]), Link: fields[2]}
		var kind string
		var mode, seconds, nanoseconds int64
		_, err := fmt.Sscanf(fields[0], "%s %o %d %d %d %d.%9d", &kind, &mode, &e.UID, &e.GID, &e.Size, &seconds, &nanoseconds)
		if err != nil {
			return fmt.Errorf("read the attributes of %q: %w", e.Path, err)
		}
		e.Mode = types[kind] | (&tar.Header{Mode: mode}).FileInfo().Mode()
		e.ModTime = time.Unix(seconds, nanoseconds)
		entries[e.Path] = e
	}
}

func (m Mirror) copy(ctx context.Context, d difference, began time.Time) error {
	if len(d.changed) == 0 {
		return nil
	}
	unpack := func(archive io.Reader) error {
		reader, writer := io.Pipe()
		unpacked := make(chan error, 1)
		go func() {
			_, err := filetree.Unpack(m.To, ".", reader)
			if err == nil {
				_, err = io.Copy(io.Discard, reader)
			}
			reader.CloseWithError(err)
			unpacked <- err
		}()
		err := m.relay(tar.NewReader(archive), writer, began, d.bytes)
		writer.CloseWithError(err)
		return cmp.Or(err, <-unpacked)
	}
	names := strings.NewReader("./" + strings.Join(d.changed, "\x00./") + "\x00")
	return m.Shell.Stream(ctx, names, unpack, packScript, m.From, strconv.FormatBool(m.Live))
}

// relay passes an archive on. A file that has changed since a live pass began can change again and keep its time. Its
// copy gets an earlier time, so that the next pass takes it for different, even after a break.
func (m Mirror) relay(from *tar.Reader, w io.Writer, began time.Time, total int64) error {
	const step = 1 << 20
	buffered := bufio.NewWriterSize(w, step)
	to := tar.NewWriter(buffered)
	for done := int64(0); ; {
		header, err := from.Next()
		if errors.Is(err, io.EOF) {
			return cmp.Or(to.Close(), buffered.Flush())
		}
		if err != nil {
			return err
		}
		if m.Live && header.ModTime.After(began) {
			header.ModTime = began
		}
		header.Format = tar.FormatPAX
		err = to.WriteHeader(header)
		for left := header.Size; err == nil && left > 0; left -= step {
			_, err = io.CopyN(to, from, min(left, step))
			done += min(left, step)
			m.Progress(done, max(done, total))
		}
		if err != nil {
			return err
		}
	}
}
