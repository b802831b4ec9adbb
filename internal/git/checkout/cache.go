package checkout

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"waypoint/errs"
	"waypoint/internal/backoff"
	"waypoint/internal/git/remote"
)

// Cache is a directory with a bare repository for each URL. Several processes may use it.
type Cache struct {
	Dir string
	// MaxBytes is the size above which the least recently used repositories are deleted. The default is 4 GiB.
	MaxBytes int64
	// Partition, if it is set, selects repositories of their own. A cached commit is checked out without asking the
	// server, so callers who must not read each other's repositories need different partitions.
	Partition string
}

const maxCache = 4 << 30

// layout is how a repository is kept. A URL has a repository for each layout that it has needed.
type layout struct {
	sha256  bool // the hash function, instead of SHA-1
	history bool // all branches with all their commits, for servers that do not send single commits
}

// repository is a repository in the cache. While it is in use it is not deleted.
type repository struct {
	layout
	dir string
	use *os.File // has a shared lock, which keeps prune from deleting the repository
}

// open returns the repository for a URL. The caller closes it.
func (c Cache) open(ctx context.Context, program *program, url *remote.URL, l layout) (*repository, error) {
	key := url.String()
	if c.Partition != "" {
		key += "\n" + c.Partition
	}
	hash := sha256.Sum256([]byte(key))
	dir := filepath.Join(c.Dir, hex.EncodeToString(hash[:16]))
	if l.sha256 {
		dir += "-sha256"
	}
	if l.history {
		dir += "-history"
	}
	use, err := flock(ctx, dir+".use", syscall.LOCK_SH)
	if err != nil {
		return nil, err
	}
	r := &repository{layout: l, dir: dir, use: use}
	if err := r.prepare(ctx, program, url); err != nil {
		r.close()
		return nil, err
	}
	now := time.Now()
	return r, os.Chtimes(use.Name(), now, now)
}

func (r *repository) close() { r.use.Close() }

// lock excludes other writers.
func (r *repository) lock(ctx context.Context) (unlock func(), err error) {
	file, err := flock(ctx, r.dir+".lock", syscall.LOCK_EX)
	if err != nil {
		return nil, err
	}
	return func() { file.Close() }, nil
}

// flock locks a file, which is made if it is missing. Closing the file releases the lock.
func flock(ctx context.Context, path string, how int) (*os.File, error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, errs.New(errs.Internal, "lock the repository: %w", err)
	}
	for pause := backoff.New(10*time.Millisecond, time.Second); ; {
		err = syscall.Flock(int(file.Fd()), how|syscall.LOCK_NB)
		if err == nil {
			return file, nil
		}
		if !errors.Is(err, syscall.EWOULDBLOCK) || pause.Wait(ctx) != nil {
			kind := errs.KindOf(cmp.Or(ctx.Err(), err))
			return nil, errors.Join(errs.New(kind, "lock the repository: %w", err), file.Close())
		}
	}
}

// prepare makes the repository if it is missing.
func (r *repository) prepare(ctx context.Context, program *program, url *remote.URL) error {
	unlock, err := r.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	if _, err := os.Stat(filepath.Join(r.dir, "ready")); err == nil {
		return program.run(ctx, r.dir, nil, "worktree", "prune")
	}
	// Without the file "ready", the directory is missing or was left incomplete.
	if err := os.RemoveAll(r.dir); err != nil {
		return errs.New(errs.Internal, "make a repository: %w", err)
	}
	if err := os.Mkdir(r.dir, 0o700); err != nil {
		return errs.New(errs.Internal, "make a repository: %w", err)
	}
	format := "sha1"
	if r.sha256 {
		format = "sha256"
	}
	if err := program.run(ctx, r.dir, nil, "init", "--quiet", "--bare", "--object-format="+format); err != nil {
		return err
	}
	if err := program.run(ctx, r.dir, nil, "config", "remote.origin.url", url.String()); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(r.dir, "ready"), nil, 0o600)
}

// prune deletes repositories that nobody uses until the rest is small enough.
func (c Cache) prune() error {
	uses, err := filepath.Glob(filepath.Join(c.Dir, "*.use"))
	if err != nil {
		return err
	}
	type cached struct {
		dir  string
		size int64
		used time.Time
	}
	var all []cached
	total := int64(0)
	for _, use := range uses {
		info, err := os.Stat(use)
		if err != nil {
			continue // another process has deleted it
		}
		dir := strings.TrimSuffix(use, ".use")
		size := diskUsage(dir)
		all = append(all, cached{dir: dir, size: size, used: info.ModTime()})
		total += size
	}
	slices.SortFunc(all, func(a, b cached) int { return a.used.Compare(b.used) })
	for _, old := range all {
		if total <= cmp.Or(c.MaxBytes, maxCache) {
			return nil
		}
		use, err := os.Open(old.dir + ".use")
		if err != nil {
			continue
		}
		if syscall.Flock(int(use.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil {
			// The lock files stay, because other processes may have opened them.
			err = os.RemoveAll(old.dir)
			total -= old.size
		}
		if err := errors.Join(err, use.Close()); err != nil {
			return err
		}
	}
	return nil
}

// diskUsage returns the size of the files in a directory, as far as they can be read.
func diskUsage(dir string) (size int64) {
	_ = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil {
			return nil
		}
		if info, err := entry.Info(); err == nil && !entry.IsDir() {
			size += info.Size()
		}
		return nil
	})
	return size
}
