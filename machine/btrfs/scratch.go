package btrfs

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// scratchDir is on the disk that the store is, or will be, on.
func (c Config) scratchDir() string {
	const name = ".waypoint-scratch"
	if c.File == "" {
		return filepath.Join(c.Dir, name)
	}
	return filepath.Join(filepath.Dir(c.File), name)
}

// OpenScratch makes a small store of the same kind as that of cfg, which it leaves alone.
func OpenScratch(ctx context.Context, cfg Config) (*Store, error) {
	dir := cfg.scratchDir()
	if cfg.File != "" {
		return Open(ctx, Config{Dir: filepath.Join(dir, "store"), File: filepath.Join(dir, "store.img"), Limit: smallestImage})
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	return Open(ctx, Config{Dir: dir})
}

// RemoveScratch removes what OpenScratch has made, if anything. That store must be closed.
func RemoveScratch(cfg Config) error {
	dir := cfg.scratchDir()
	if _, err := os.Lstat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if cfg.File == "" {
		return removeTree(dir)
	}
	_ = unmount(filepath.Join(dir, "store")) // It may not be mounted, and a mount that stays fails the removal.
	return os.RemoveAll(dir)
}
