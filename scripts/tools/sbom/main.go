// Command sbom describes what others have written of the programs in a directory. scripts/release calls it:
//
//	sbom MODULE_DIR PROGRAMS_DIR RELEASE
//
// It adds two files to that directory: a software bill of materials in CycloneDX, and the notices that the licenses
// demand. Both are reproducible. It fails for a dependency without a license.
package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	cdx "github.com/CycloneDX/cyclonedx-go"
)

// The names of the files.
const (
	sbomFile    = "sbom.cdx.json"
	noticesFile = "THIRD-PARTY-NOTICES.txt"
)

const preface = `Waypoint's programs contain the following work of others, each under its own license.

The source code of each Go module is unchanged, and "go mod download NAME@VERSION" fetches it.
`

func main() {
	if len(os.Args) != 4 {
		fmt.Fprintln(os.Stderr, "usage: sbom MODULE_DIR PROGRAMS_DIR RELEASE")
		os.Exit(2)
	}
	if err := run(os.Args[1], os.Args[2], os.Args[3]); err != nil {
		fmt.Fprintln(os.Stderr, "sbom:", err)
		os.Exit(1)
	}
}

func run(moduleDir, programsDir, release string) error {
	all, err := findDependencies(moduleDir, programsDir)
	if err != nil {
		return err
	}

	var sbom bytes.Buffer
	encoder := cdx.NewBOMEncoder(&sbom, cdx.BOMFileFormatJSON).SetPretty(true)
	if err := encoder.EncodeVersion(billOf(release, all), cdx.SpecVersion1_6); err != nil {
		return err
	}
	return errors.Join(
		os.WriteFile(filepath.Join(programsDir, sbomFile), sbom.Bytes(), 0o644),
		os.WriteFile(filepath.Join(programsDir, noticesFile), noticesOf(all), 0o644),
	)
}

// billOf has neither a serial number nor a time, which would differ from build to build.
func billOf(release string, all []dependency) *cdx.BOM {
	own := cdx.Component{
		BOMRef: "waypoint", Type: cdx.ComponentTypeApplication, Name: "waypoint", Version: release,
		Licenses: &cdx.Licenses{{License: &cdx.License{ID: "MPL-2.0"}}},
	}

	var components []cdx.Component
	var references []string
	for _, d := range all {
		components = append(components, cdx.Component{
			BOMRef: d.purl, Type: cdx.ComponentTypeLibrary, Name: d.name, Version: d.version, PackageURL: d.purl,
		})
		references = append(references, d.purl)
	}

	bom := cdx.NewBOM()
	bom.Metadata = &cdx.Metadata{Component: &own}
	bom.Components = &components
	bom.Dependencies = &[]cdx.Dependency{{Ref: own.BOMRef, Dependencies: &references}}
	return bom
}

func noticesOf(all []dependency) []byte {
	text := bytes.NewBufferString(preface)
	for _, d := range all {
		for _, n := range d.notices {
			fmt.Fprintf(text, "\n\n==== %s %s: %s\n\n%s\n", d.name, d.version, n.file, bytes.TrimSpace(n.text))
		}
	}
	return text.Bytes()
}
