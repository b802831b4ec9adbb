package starter

import (
	"path"
	"slices"
	"strings"
)

// stage is what a Dockerfile says about an image. Variables are not expanded.
type stage struct {
	workdir string
	ports   []string
}

// lastStage returns the stage that a Dockerfile builds, with what it inherits from earlier stages.
func lastStage(dockerfile string) stage {
	stages := map[string]stage{}
	var name string
	for line := range strings.Lines(strings.ReplaceAll(dockerfile, "\\\n", " ")) {
		words := slices.DeleteFunc(strings.Fields(line), func(word string) bool { return strings.HasPrefix(word, "--") })
		if len(words) < 2 {
			continue
		}
		current := stages[name]
		switch strings.ToUpper(words[0]) {
		case "FROM":
			current = stages[strings.ToLower(words[1])]
			name = ""
			if len(words) == 4 {
				name = strings.ToLower(words[3])
			}
		case "WORKDIR":
			dir := strings.Trim(strings.Join(words[1:], " "), `"`)
			if path.IsAbs(dir) {
				current.workdir = ""
			}
			current.workdir = path.Join(current.workdir, dir)
		case "EXPOSE":
			current.ports = slices.Concat(current.ports, words[1:])
		}
		stages[name] = current
	}
	return stages[name]
}
