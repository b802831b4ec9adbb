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
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"waypoint/errs"
	"waypoint/internal/filetree"
)

// Mirror makes a tree equal to a directory of the old host. It skips a file whose copy has its size and time, and
// that is still the file which an earlier pass has seen.
type Mirror struct {
	Shell Shell
	From  string
	// File and Container are as in Source.
	File, Container string
	To              filetree.Tree
	// Stamps is the local file in which a pass notes what it has seen. If it is empty, each pass copies all files.
	Stamps string
	// Live says that programs are writing to the directory. A later pass copies what they change.
	Live bool
	// Progress is called with the bytes that are copied so far, and with those of the whole pass.
	Progress func(done, total int64)
	// Lost is called if the copies lack extended attributes. If it is nil, that is an error.
	Lost func(filetree.Stats)
}

const (
	// A write to mapped memory changes the time of its file only if the page is clean, so the pass begins with a sync.
	beginScript = `date +%s; sync -f "$1"`
	// Both programs exit with 1 if files change meanwhile, which $2 allows.
	listScript = `cd "$1"; find "./$3" \( -type f -o -type d -o -type l \) \
		-printf '%y %m %U %G %s %T@\0%p\0%l\0%C@ %i\0' || [ "$?$2" = 1true ]`
	packScript = `cd "$1"; lenient=; [ "$2" = false ] || lenient=--ignore-failed-read
		tar --create --file=- --format=pax --numeric-owner --blocking-factor=256 $lenient \
			--xattrs --xattrs-include='*' --no-recursion --no-unquote --null --files-from=- || [ "$?$2" = 1true ]`
	// timeStep is more than the resolution of any file system's times, in seconds.
	timeStep = 3
)

// Run makes one pass. Unless it is live, it then checks that no difference is left.
func (m Mirror) Run(ctx context.Context) error {
	if m.Container != "" {
		return m.copyFromContainer(ctx)
	}
	settled, err := m.begin(ctx)
	if err != nil {
		return err
	}
	seen, err := loadStamps(m.Stamps)
	if err != nil {
		return err
	}
	d, err := m.compare(ctx, seen, settled)
	if err != nil {
		return err
	}
	if err := m.apply(ctx, d); err != nil || m.Live {
		return err
	}
	clear(seen)
	for _, s := range slices.Concat(d.fileStamps, d.dirStamps) {
		seen[s] = true
	}
	d, err = m.compare(ctx, seen, settled)
	if left := slices.Concat(d.surplus, d.changed); err == nil && len(left) > 0 {
		return errs.New(errs.Conflict, "%q differs from its copy: stop the program that still writes to it",
			path.Join(m.From, left[len(left)-1]))
	}
	return err
}

// begin returns the Unix time before which changes are settled. A file that has changed later can change again and keep
// its stamp.
func (m Mirror) begin(ctx context.Context) (settled int64, err error) {
	if !m.Live {
		return math.MaxInt64, nil
	}
	text, err := m.Shell.Run(ctx, beginScript, m.From)
	if err != nil {
		return 0, err
	}
	now, err := strconv.ParseInt(text, 10, 64)
	return now - timeStep, err
}

// difference has the paths to copy, with their size, and the paths to remove first.
type difference struct {
	changed, surplus []string
	bytes            int64
	// These are the stamps of all that is settled.
	fileStamps, dirStamps []stamp
}

func (m Mirror) apply(ctx context.Context, d difference) error {
	if err := filetree.Remove(m.To, d.surplus); err != nil {
		return err
	}
	// No wrong file has the right size and time anymore, so a pass that follows a break can keep what this one copies.
	if err := saveStamps(m.Stamps, d.fileStamps); err != nil {
		return err
	}
	if len(d.changed) > 0 {
		names := strings.NewReader("./" + strings.Join(d.changed, "\x00./") + "\x00")
		unpack := func(archive io.Reader) error { return m.unpack(archive, d.bytes) }
		if err := m.Shell.Stream(ctx, names, unpack, packScript, m.From, strconv.FormatBool(m.Live)); err != nil {
			return err
		}
	}
	return saveStamps(m.Stamps, slices.Concat(d.fileStamps, d.dirStamps))
}

// oldFile is a file of the old host.
type oldFile struct {
	filetree.Entry
	stamp     stamp
	changedAt int64 // the Unix time of the last change to its inode
}

func (m Mirror) list(ctx context.Context) (map[string]oldFile, error) {
	files := map[string]oldFile{}
	read := func(r io.Reader) error { return readListing(bufio.NewReader(r), files) }
	err := m.Shell.Stream(ctx, strings.NewReader(""), read, listScript, m.From, strconv.FormatBool(m.Live), m.File)
	if _, isListed := files[path.Clean(m.File)]; err == nil && !isListed {
		return nil, errs.New(errs.Invalid, "the old host has not listed %s: it needs GNU find", path.Join(m.From, m.File))
	}
	return files, err
}

func (m Mirror) compare(ctx context.Context, seen map[stamp]bool, settled int64) (d difference, err error) {
	wanted, err := m.list(ctx)
	if err != nil {
		return d, err
	}
	for _, file := range wanted {
		switch {
		case file.changedAt >= settled:
		case file.Mode.IsDir():
			d.dirStamps = append(d.dirStamps, file.stamp)
		default:
			d.fileStamps = append(d.fileStamps, file.stamp)
		}
	}
	err = filetree.List(m.To, ".", filetree.AllLevels, func(has filetree.Entry) error {
		want, exists := wanted[has.Path]
		isInSurplus := len(d.surplus) > 0 && strings.HasPrefix(has.Path, d.surplus[len(d.surplus)-1]+"/")
		switch {
		case isInSurplus || (has.Path == "." && m.File != ""):
		case !exists || want.Mode.Type() != has.Mode.Type():
			d.surplus = append(d.surplus, has.Path)
		case !isSame(want.Entry, has):
		case seen[want.stamp]:
			delete(wanted, has.Path)
		case !has.Mode.IsDir():
			d.surplus = append(d.surplus, has.Path)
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
func readListing(r *bufio.Reader, entries map[string]oldFile) error {
	types := map[string]fs.FileMode{"d": fs.ModeDir, "l": fs.ModeSymlink}
	for {
		var fields [4]string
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
		e := oldFile{Entry: filetree.Entry{Path: path.Clean(fields[1]), Link: fields[2]}}
		e.stamp = stampOf(fields[3] + " " + e.Path)
		var kind string
		var mode, seconds, nanoseconds int64
		_, err := fmt.Sscanf(fields[0], "%s %o %d %d %d %d.%9d", &kind, &mode, &e.UID, &e.GID, &e.Size, &seconds, &nanoseconds)
		if err == nil {
			_, err = fmt.Sscanf(fields[3], "%d.", &e.changedAt)
		}
		if err != nil {
			return fmt.Errorf("read the attributes of %q: %w", e.Path, err)
		}
		e.Mode = types[kind] | (&tar.Header{Mode: mode}).FileInfo().Mode()
		e.ModTime = time.Unix(seconds, nanoseconds)
		entries[e.Path] = e
	}
}

// copyFromContainer replaces all files, because the engine gives those of a container only as a whole.
func (m Mirror) copyFromContainer(ctx context.Context) error {
	var present []string
	err := filetree.List(m.To, ".", 1, func(has filetree.Entry) error {
		if has.Path != "." {
			present = append(present, has.Path)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := m.apply(ctx, difference{surplus: present}); err != nil {
		return err
	}
	source := m.Container + ":" + strings.TrimSuffix(m.From, "/") + "/" + cmp.Or(m.File, ".")
	unpack := func(archive io.Reader) error { return m.unpack(archive, 0) }
	return m.Shell.Stream(ctx, strings.NewReader(""), unpack, `docker cp "$1" -`, source)
}

// unpack adds an archive to the tree. Total is the expected size of its files, or 0.
func (m Mirror) unpack(archive io.Reader, total int64) error {
	reader, writer := io.Pipe()
	unpacked := make(chan error, 1)
	var stats filetree.Stats
	go func() {
		var err error
		stats, err = filetree.Unpack(m.To, ".", reader)
		if err == nil {
			_, err = io.Copy(io.Discard, reader)
		}
		reader.CloseWithError(err)
		unpacked <- err
	}()
	err := m.relay(archive, writer, total)
	writer.CloseWithError(err)
	if err := cmp.Or(err, <-unpacked); err != nil || stats.Lost == 0 {
		return err
	}
	if m.Lost == nil {
		return errs.New(errs.Invalid, "the copy lacks extended attributes: %s", stats.LostText)
	}
	m.Lost(stats)
	return nil
}

// relay passes an archive on, and reports the progress.
func (m Mirror) relay(archive io.Reader, w io.Writer, total int64) error {
	const step = 1 << 20
	buffered := bufio.NewWriterSize(w, step)
	from := tar.NewReader(io.TeeReader(archive, buffered))
	for done := int64(0); ; {
		header, err := from.Next()
		if errors.Is(err, io.EOF) {
			return buffered.Flush()
		}
		if err != nil {
			return err
		}
		for left := header.Size; left > 0; left -= step {
			n, err := io.CopyN(io.Discard, from, min(left, step))
			if err != nil {
				return err
			}
			done += n
			m.Progress(done, max(done, total))
		}
	}
}
