package projectfile

import (
	"os"
	"slices"
	"strconv"
	"strings"
)

// Misnamed looks for a file in dir that seems to be meant as the project file, but has another name. It returns advice
// on how to correct that file, or "" if there is no such file.
func Misnamed(dir string) string {
	nearMisses := []string{
		FileName, FileName + ".txt", FileName + ".hcl", FileName + ".", "waypoint.hlc", "waypoints.hcl",
	}
	entries, _ := os.ReadDir(dir) // If the directory cannot be listed, there is no advice to give.
	for _, entry := range entries {
		name := entry.Name()
		lower := strings.ToLower(strings.TrimSpace(name))
		switch {
		case name == FileName || entry.IsDir():
		case lower == FileName+".json":
			return name + " is not read: write it in HCL's own syntax, as " + FileName
		case slices.Contains(nearMisses, lower):
			return strconv.Quote(name) + " is not read: rename it to " + FileName
		}
	}
	return ""
}
