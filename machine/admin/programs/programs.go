// Package programs finds Waypoint's programs for a machine's CPU: in a directory, a release archive or a Debian
// package, which it may download.
//
// It must not know how they reach a machine.
package programs

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/klauspost/compress/gzip"

	"waypoint/errs"
)

// Main is the name of the program that is the server, the runner and the command line.
const Main = "waypoint"

// maxSize is the size in bytes of the largest file that can be a program or a package.
const maxSize = 1 << 30

// programName matches the names of programs. Those for another platform than a release's own have a suffix.
var programName = regexp.MustCompile(`^waypoint(-entrypoint|-member)?(-linux-[a-z0-9]+)?$`)

// File is a program or a Debian package.
type File struct {
	Name string // the name on the machine
	Data []byte
	Hash string // SHA-256 in hex
	// Gzip returns the compressed data. It compresses only once.
	Gzip func() []byte
}

// Set is what one machine gets: either programs or a package.
type Set struct {
	Programs []*File
	Package  *File
}

// Source has the places in which programs are looked for. Its methods may be called concurrently.
type Source struct {
	// Fallback is downloaded if the places lack the programs. It may be nil, and must be set before the first call.
	Fallback *Release

	paths []string

	mu   sync.Mutex
	sets map[place]*Set
}

// place is a file or directory with the programs for an architecture.
type place struct{ path, arch string }

// Open returns the source for some directories, archives and packages. A directory may have programs, or the archives
// and packages of a release. Without paths, the source is the directory of this program.
func Open(paths ...string) (*Source, error) {
	if len(paths) == 0 {
		self, err := os.Executable()
		if err == nil {
			self, err = filepath.EvalSymlinks(self)
		}
		if err != nil {
			return nil, fmt.Errorf("find this program: %w; name the programs with -from", err)
		}
		paths = []string{filepath.Dir(self)}
	}
	for _, p := range paths {
		if _, err := os.Stat(p); err != nil {
			return nil, errs.New(errs.Invalid, "find the programs: %w", err)
		}
	}
	return &Source{paths: paths, sets: map[place]*Set{}}, nil
}

// For returns the programs for Linux on an architecture, such as "amd64". If there is both a package and something
// else, preferPackage decides.
func (s *Source) For(ctx context.Context, arch string, preferPackage bool) (*Set, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	set, err := s.find(arch, preferPackage)
	if err == nil || s.Fallback == nil {
		return set, err
	}
	file := s.Fallback.fileFor(arch, preferPackage)
	at := place{s.Fallback.URL + "/" + file, arch}
	if s.sets[at] != nil {
		return s.sets[at], nil
	}
	s.sets[at], err = s.Fallback.download(ctx, file, arch)
	if err != nil {
		return nil, errs.New(errs.Unavailable, "download %s from %s: %w; %s", file, s.Fallback.URL, err, adviseAfter(err))
	}
	return s.sets[at], nil
}

// find is For without a download.
func (s *Source) find(arch string, preferPackage bool) (*Set, error) {
	packages, others, err := s.candidates(arch)
	if err != nil {
		return nil, err
	}
	candidates := slices.Concat(others, packages)
	if preferPackage {
		candidates = slices.Concat(packages, others)
	}
	for _, candidate := range candidates {
		at := place{candidate, arch}
		if s.sets[at] == nil {
			s.sets[at], err = load(candidate, arch)
		}
		if err != nil {
			return nil, errs.New(errs.Invalid, "read %s: %w", candidate, err)
		}
		if s.sets[at] != nil {
			return s.sets[at], nil
		}
	}
	return nil, errs.New(errs.NotFound,
		"its CPU is %s, and there are no programs for linux/%[1]s in %[2]s: "+
			`in the clone of Waypoint's repository, run "GOOS=linux GOARCH=%[1]s scripts/build bin/linux-%[1]s", `+
			"and pass -from=bin/linux-%[1]s", arch, strings.Join(s.paths, ", "))
}

// packageName matches the name of a package that says its architecture.
var packageName = regexp.MustCompile(`^waypoint_[^_]+_([a-z0-9]+)\.deb$`)

// candidates returns the packages, and the directories and archives, that may have programs for an architecture.
func (s *Source) candidates(arch string) (packages, others []string, err error) {
	for _, p := range s.paths {
		if strings.HasSuffix(p, ".deb") {
			named := packageName.FindStringSubmatch(filepath.Base(p))
			if named == nil || named[1] == arch {
				packages = append(packages, p)
			}
			continue
		}
		others = append(others, p)
		entries, _ := os.ReadDir(p) // It fails for an archive.
		matching := func(pattern string) (found []string) {
			for _, entry := range entries {
				matches, _ := path.Match(pattern, entry.Name())
				if matches {
					found = append(found, filepath.Join(p, entry.Name()))
				}
			}
			return found
		}
		debs, archives := matching("waypoint_*_"+arch+".deb"), matching("waypoint_*_linux_"+arch+".tar.gz")
		if len(debs) > 1 || len(archives) > 1 {
			return nil, nil, errs.New(errs.Invalid, "%s has several releases: name one file with -from", p)
		}
		packages, others = append(packages, debs...), append(others, archives...)
	}
	return packages, others, nil
}

// load returns nil if the place has no programs for the architecture.
func load(place, arch string) (*Set, error) {
	file, err := os.Open(place)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	var found map[string][]byte
	switch {
	case info.IsDir():
		found, err = readDir(place)
	case strings.HasSuffix(place, ".deb"):
		data, err := readAll(file)
		return &Set{Package: newFile("waypoint.deb", data)}, err
	default:
		found, err = readArchive(file)
	}
	if err != nil {
		return nil, err
	}
	return choose(found, arch)
}

func readDir(dir string) (map[string][]byte, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	found := map[string][]byte{}
	for _, entry := range entries {
		if !programName.MatchString(entry.Name()) || entry.IsDir() {
			continue
		}
		found[entry.Name()], err = os.ReadFile(filepath.Join(dir, entry.Name()))
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}

func readArchive(file io.Reader) (map[string][]byte, error) {
	unpacked, err := gzip.NewReader(file)
	if err != nil {
		return nil, fmt.Errorf("it is no .tar.gz, .deb or directory: %w", err)
	}
	archive := tar.NewReader(unpacked)
	found := map[string][]byte{}
	for {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			_, err = io.Copy(io.Discard, unpacked) // The checksum comes last.
			return found, err
		}
		if err != nil {
			return nil, err
		}
		name := path.Base(header.Name)
		if header.Typeflag != tar.TypeReg || !programName.MatchString(name) {
			continue
		}
		found[name], err = readAll(archive)
		if err != nil {
			return nil, err
		}
	}
}

func readAll(r io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, maxSize+1))
	if len(data) > maxSize {
		return nil, errors.New("a file has more than 1 GiB")
	}
	return data, err
}

// choose names the programs as a machine of the architecture needs them. That machine also gets the programs for
// containers of other architectures, because its runner may build images for those.
func choose(found map[string][]byte, arch string) (*Set, error) {
	named := map[string][]byte{}
	for name, data := range found {
		name, _, _ = strings.Cut(name, "-linux-")
		switch builtFor := archOf(data); {
		case builtFor == arch:
			named[name] = data
		case builtFor != "" && name != Main:
			named[name+"-linux-"+builtFor] = data
		}
	}
	if named[Main] == nil {
		return nil, nil
	}
	for _, name := range []string{"waypoint-entrypoint", "waypoint-member"} {
		if named[name] == nil {
			return nil, fmt.Errorf(`%s for linux/%s is missing: use all programs of a release or of "make build"`,
				name, arch)
		}
	}
	set := &Set{}
	for _, name := range slices.Sorted(maps.Keys(named)) {
		set.Programs = append(set.Programs, newFile(name, named[name]))
	}
	return set, nil
}

// archOf returns the architecture of a program for Linux, and "" for anything else.
func archOf(data []byte) string {
	program, err := elf.NewFile(bytes.NewReader(data))
	if err != nil {
		return ""
	}
	return map[elf.Machine]string{
		elf.EM_X86_64: "amd64", elf.EM_AARCH64: "arm64", elf.EM_ARM: "arm", elf.EM_386: "386", elf.EM_RISCV: "riscv64",
	}[program.Machine]
}

func newFile(name string, data []byte) *File {
	compress := func() []byte {
		var packed bytes.Buffer
		w, _ := gzip.NewWriterLevel(&packed, gzip.BestSpeed) // The level is valid, and a buffer takes all writes.
		_, _ = w.Write(data)
		_ = w.Close()
		return packed.Bytes()
	}
	return &File{Name: name, Data: data, Hash: fmt.Sprintf("%x", sha256.Sum256(data)), Gzip: sync.OnceValue(compress)}
}
