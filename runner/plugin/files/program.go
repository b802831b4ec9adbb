package files

import (
	"debug/elf"
	"errors"
	"io"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"waypoint/errs"
)

// machines are the architectures of programs that can be checked.
func machines() map[string]elf.Machine {
	return map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64}
}

// checkProgram returns an error if containers could not start a program. They would only say "exec format error" or
// "no such file or directory". HasBase says that the image has a base image, and so other files.
func checkProgram(path string, platform v1.Platform, hasBase bool) error {
	file, err := elf.Open(path)
	var format *elf.FormatError
	if errors.As(err, &format) || errors.Is(err, io.EOF) {
		if hasBase {
			return nil // The program may be a script whose interpreter is in the base image.
		}
		return errs.New(errs.Invalid,
			`%s is not a program for Linux: `+
				`build it with GOOS=linux or the like, or set base to an image that has what it needs`, path)
	}
	if err != nil {
		return errs.New(errs.Invalid, "read the program: %w", err)
	}
	defer file.Close()
	if want, ok := machines()[platform.Architecture]; ok && file.Machine != want {
		return errs.New(errs.Invalid, "%s is for %s, not for %s: build it for that architecture, or set platform",
			path, file.Machine, platform)
	}
	for _, part := range file.Progs {
		if part.Type == elf.PT_INTERP && !hasBase {
			return errs.New(errs.Invalid,
				`%s needs shared libraries: `+
					`build it without (CGO_ENABLED=0 for Go), or set base to an image that has them`, path)
		}
	}
	return nil
}
