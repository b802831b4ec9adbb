package projectfile

import (
	"os"
	"slices"
	"strconv"
	"strings"
)

// Misnamed says how to correct a file in dir that seems to be meant as the project file. It returns "" if there is none.
func Misnamed(dir string) string {
	entries, _ := os.ReadDir(dir) // who cannot list it has no use for advice
	for _, entry := range entries {
		name := entry.Name()
		switch lower := strings.ToLower(strings.TrimSpace(name)); {
		case name == FileName || entry.IsDir():
		case lower == FileName+".json":
			return name + " is not read: write it in HCL's own syntax, as " + FileName
		case slices.Contains([]string{FileName, FileName + ".txt", FileName + ".hcl", FileName + ".", "waypoint.hlc", "waypoints.hcl"}, lower):
			return strconv.Quote(name) + " is not read: rename it to " + FileName
		}
	}
	return ""
}
