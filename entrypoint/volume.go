package entrypoint

import (
	"bufio"
	"errors"
	"fmt"
	"os"

	"waypoint/entrypoint/copytree"
	"waypoint/internal/census"
	"waypoint/internal/filetree"
)

// swapUndone is the exit code of "--swap" if the volume is as it was.
const swapUndone = 20

// serveFiles serves the files at a path in a directory on standard input and output.
func serveFiles(dir, path string, mounted []string, writes bool) error {
	return serveTree(filetree.Dir{Path: dir, Within: path, Shared: true, Mounted: mounted}, writes)
}

func serveTree(tree filetree.Dir, writes bool) error {
	err := filetree.Serve(&filetree.Pipes{In: os.Stdin, Out: os.Stdout}, tree)
	if err != nil || !writes {
		return err
	}
	return tree.Sync()
}

// stageFiles serves a directory whose files will replace those of a volume. It begins with the volume's metadata.
func stageFiles(dir, volume string) error {
	if err := copytree.CopyMetadata(volume, dir); err != nil {
		return err
	}
	return serveTree(filetree.Dir{Path: dir, Shared: true, Replaces: volume}, true)
}

// swapFiles replaces the files of a volume by the staged ones. It first copies them to the directory before, unless
// they are kept there already. After a failure it puts them back, and exits with swapUndone.
func swapFiles(staged, volume, before string, isKept bool) (err error) {
	if !isKept {
		err = overwrite(volume, before)
	}
	if err == nil {
		err = overwrite(staged, volume)
		if err == nil {
			return nil
		}
		if undoErr := overwrite(before, volume); undoErr != nil {
			return errors.Join(err, undoErr)
		}
	}
	fmt.Fprintln(os.Stderr, err)
	os.Exit(swapUndone)
	return nil
}

func overwrite(from, to string) error {
	target := filetree.Dir{Path: to}
	if err := filetree.Remove(target, []string{"."}); err != nil {
		return err
	}
	if err := copytree.Copy(from, to); err != nil {
		return err
	}
	return target.Sync()
}

// printCensus prints what package census counts in the volumes of this container.
func printCensus() error {
	volumes, err := census.Volumes()
	out := bufio.NewWriter(os.Stdout)
	for _, v := range volumes {
		census.Count(v, func(item census.Item) { _ = item.Encode(out) }) // Flush returns the error.
	}
	return errors.Join(err, out.Flush())
}
