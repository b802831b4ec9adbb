// Goapi records the exported names of the Go packages that outside programs may import, and checks that a program
// which compiled with a recorded release still compiles.
//
//	goapi record MODULE FILE
//	goapi check MODULE FILE
//
// MODULE is the root of a checkout. Check prints each incompatible change, and then exits with code 1.
package main

import (
	"compress/gzip"
	"errors"
	"fmt"
	"go/token"
	"go/types"
	"os"
	"regexp"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/gcexportdata"
	"golang.org/x/tools/go/packages"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "goapi:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 3 || args[0] != "record" && args[0] != "check" {
		return errors.New("usage: goapi record|check MODULE FILE")
	}
	current, err := loadPublic(args[1])
	if err != nil {
		return err
	}
	if args[0] == "record" {
		return record(current, args[2])
	}
	return check(current, args[2])
}

// loadPublic returns the packages of a checkout that outside programs may import.
func loadPublic(root string) ([]*types.Package, error) {
	config := &packages.Config{Mode: packages.NeedName | packages.NeedTypes, Dir: root}
	loaded, err := packages.Load(config, "./api/...", "./client/...", "./errs/...", "./protocol/...", "./version/...")
	if err != nil {
		return nil, fmt.Errorf("load the packages of %s: %w", root, err)
	}
	if packages.PrintErrors(loaded) > 0 {
		return nil, fmt.Errorf("the packages of %s do not compile", root)
	}
	var public []*types.Package
	for _, p := range loaded {
		public = append(public, p.Types)
	}
	return public, nil
}

func record(public []*types.Package, path string) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	compressor := gzip.NewWriter(file)
	// The empty file set leaves out the paths of source files, which differ between machines.
	err = gcexportdata.WriteBundle(compressor, token.NewFileSet(), public)
	return errors.Join(err, compressor.Close(), file.Close())
}

func readRecord(path string) ([]*types.Package, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	bundle, err := gzip.NewReader(file)
	if err != nil {
		return nil, err
	}
	return gcexportdata.ReadBundle(bundle, token.NewFileSet(), map[string]*types.Package{})
}

// newMethodOfService matches the report of a new method in the generated client interface of a gRPC service. Services
// have to grow, and only a program that implements such an interface without embedding it notices.
var newMethodOfService = regexp.MustCompile(`^\./api/\w+\.\w+Client\.\w+: added$`)

func check(current []*types.Package, path string) error {
	released, err := readRecord(path)
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	report := apidiff.ModuleChanges(
		&apidiff.Module{Path: "waypoint", Packages: released},
		&apidiff.Module{Path: "waypoint", Packages: current},
	)
	incompatible := 0
	for _, change := range report.Changes {
		if !change.Compatible && !newMethodOfService.MatchString(change.Message) {
			fmt.Println(change.Message)
			incompatible++
		}
	}
	if incompatible > 0 {
		return fmt.Errorf("%d changes are incompatible with %s", incompatible, path)
	}
	return nil
}
