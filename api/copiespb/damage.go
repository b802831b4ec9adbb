package copiespb

import (
	"fmt"
	"strconv"
	"strings"
)

// Damage returns what a machine has last reported as wrong with its files, or nil.
func (v *Volume) Damage(machine string) *Damage {
	return v.Holder(machine).GetHolding().GetIntegrity().GetDamage()
}

// NeedsRebuild reports whether a copy is damaged, and its writer is not. Beside a damaged writer, a damaged copy may
// have the last good bytes of a file, so it stays as it is and goes on confirming.
func (v *Volume) NeedsRebuild(machine string) bool {
	return v.Damage(machine) != nil && v.Damage(v.GetWriter()) == nil
}

// Describe names the files: `cannot read "a", "b" and 3 more`, or `differs from the writer in "a"`.
func (d *Damage) Describe() string {
	if d.GetDiffers() {
		return "differs from the primary machine in " + d.DescribeFiles()
	}
	return "cannot read " + d.DescribeFiles()
}

// DescribeFiles lists the files: `"a", "b" and 3 more`, or `"a" in a backup`.
func (d *Damage) DescribeFiles() string {
	var names []string
	for _, file := range d.GetFiles() {
		names = append(names, strconv.Quote(file))
	}
	text := strings.Join(names, ", ")
	if d.GetMore() > 0 {
		text += fmt.Sprintf(" and %d more", d.GetMore())
	}
	if d.GetOnlySnapshots() {
		text += " in a backup"
	}
	return text
}
