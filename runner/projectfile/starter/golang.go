package starter

import (
	"path"
	"slices"
	"strings"
)

func findGo(s sources) string {
	if s.has("go.mod") && len(s.mainPackages()) > 0 {
		return "go.mod"
	}
	return ""
}

// mainPackages returns the directories of Go programs, the top one first.
func (s sources) mainPackages() (dirs []string) {
	for _, file := range s.withExtension(".go") {
		isProgram := s.mentions(`(?m)^package main\b`, file) && !s.mentions(`(?m)^//go:build (ignore|tools)`, file)
		if isProgram && plainPath.MatchString(file) {
			dirs = append(dirs, path.Dir(file))
		}
	}
	return slices.Compact(dirs)
}

func planGo(v *server) error {
	v.findUploads()
	variable := v.src.value(`"((?:\w+_)?(?:POSTGRES|DATABASE|DB)_(?:URL|DSN))"`, v.src.code()...)
	if variable != "" && v.src.mentions(`(?m)(lib/pq|jackc/pgx\S*|driver/postgres) \S+$`, "go.mod") {
		v.addDatabase(postgres, variable)
	} else {
		v.findDatabases()
	}
	if !v.src.has("vendor/modules.txt") && !v.src.mentions(`=> *\.`, "go.mod") {
		v.Install = []string{"COPY go.mod go.sum* ./", run("go mod download")}
	}
	programs := v.src.mainPackages()
	servers := slices.DeleteFunc(slices.Clone(programs), func(dir string) bool {
		return len(programs) > 1 && !slices.Contains([]string{".", "server", "web", "api", v.Name}, path.Base(dir))
	})
	if len(servers) != 1 {
		return unsure("go.mod belongs to an app in Go with the programs " + strings.Join(programs, ", "))
	}
	v.Program = strings.TrimSuffix("./"+servers[0], "/.")
	v.findFixedPort(`(?:ListenAndServe\(|Listen\(|Run\(|Start\(|Addr: *)"[\w.]*:([1-9]\d{1,3})"`)
	return nil
}
