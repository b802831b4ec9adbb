//go:build !linux

package btrfs

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"time"
)

// Supported returns why this machine cannot have a store.
func Supported() error { return errors.New("volumes with copies need Linux") }

// Open fails before it calls any of the following.

type image struct{}

func openImage(context.Context, Config) (*image, error)    { return nil, Supported() }
func (*image) grow(*os.File) error                         { return Supported() }
func (*image) rescue(*os.File) error                       { return Supported() }
func (*image) close() error                                { return Supported() }
func checkOperatorsDir(Config) error                       { return Supported() }
func flushOnCommit(Config) error                           { return Supported() }
func unmount(string) error                                 { return Supported() }
func disksOf(*os.File) (string, error)                     { return "", Supported() }
func nodeSize(*os.File) (int, error)                       { return 0, Supported() }
func getAttribute(_, _ string) ([]byte, error)             { return nil, Supported() }
func setAttribute(_, _ string, _ []byte) error             { return Supported() }
func removeAttribute(_, _ string) error                    { return Supported() }
func createSubvolume(*os.File, string) error               { return Supported() }
func destroySubvolume(*os.File, string) error              { return Supported() }
func createSnapshot(_, _ *os.File, _ string, _ bool) error { return Supported() }
func setReadOnly(*os.File, bool) error                     { return Supported() }
func setReceived(*os.File, uuid) error                     { return Supported() }
func describe(*os.File) (subvolume, error)                 { return subvolume{}, Supported() }
func hasNested(*os.File) (bool, error)                     { return false, Supported() }
func commit(*os.File) (uint64, error)                      { return 0, Supported() }
func syncAll(*os.File) error                               { return Supported() }
func wakeCleaner(*os.File) error                           { return Supported() }
func watchWrites(*os.File) (*os.File, error)               { return nil, Supported() }
func awaitEvent(*os.File, time.Duration) (bool, error)     { return false, Supported() }
func assignedBytes(*os.File) uint64                        { return 0 }
func isReadOnly(*os.File) bool                             { return false }
func sendPipe() (r, w *os.File, err error)                 { return nil, nil, Supported() }
func sendSnapshot(*os.File, uint64, bool, *os.File) error  { return Supported() }
func nextData(_ *os.File, _, _ uint64) (uint64, error)     { return 0, Supported() }
func inodeOf(fs.FileInfo) inode                            { return inode{} }

func (*Store) shrink(context.Context) error                  { return Supported() }
func eachExtent(context.Context, string, func(extent)) error { return Supported() }

func blockAt(*os.File, uint64) (block, error)        { return block{}, Supported() }
func readUnchecked(*os.File, uint64) ([]byte, error) { return nil, Supported() }
func tearsWrites(string) bool                        { return false }
func isCached(_, _ string, _ uint64, _ block) bool   { return false }

func startCommit(*os.File) error { return Supported() }

func eachBirth(_ string, _, _, _ uint64, _ func(uint64, birth)) error { return Supported() }
