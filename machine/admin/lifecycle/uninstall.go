package lifecycle

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// Data is what a machine keeps of a cluster.
type Data struct {
	// Image is the file with the store of volumes. Dir is set instead for a directory of the operator.
	Image, Dir string
	// Copies has the IDs of the volumes in that store, and Docker the directories of plain volumes and databases.
	Copies, Docker []NamedPlace
}

// NamedPlace says where the volume with a name is.
type NamedPlace struct{ Name, Place string }

// ParseData reads the output of the script list-data.sh. The directory is the store's, if the machine has one.
func ParseData(listing, storeDir string) (d Data) {
	for line := range strings.Lines(listing) {
		words := strings.SplitN(strings.TrimSpace(line), " ", 3)
		if len(words) < 3 {
			continue
		}
		switch words[0] {
		case "image":
			d.Image = words[2]
		case "copies":
			d.Copies = append(d.Copies, NamedPlace{words[1], filepath.Base(words[2])})
		case "docker":
			d.Docker = append(d.Docker, NamedPlace{words[1], words[2]})
		}
	}
	if d.Image == "" {
		d.Dir = storeDir
	}
	return d
}

// PlanUninstall describes the removal of Waypoint from a machine. isLast says that the cluster ends with it.
func PlanUninstall(name string, data Data, isLast, deletesData bool) Summary {
	p := newSummary()
	p.step("Stop and remove Waypoint's containers and services on %s.", name)
	p.step("Remove its programs, users, mounts, firewall rules, and the pin of Docker's packages. Docker stays.")
	if isLast {
		p.Losses = append(p.Losses, Loss{Text: "all of its sites, because " + name + " is its only machine"})
	}
	if !deletesData {
		p.note("The volumes, the databases and the cluster's state stay on the disk.")
		return p
	}
	p.step("Delete the volumes, the databases, the cluster's state and the configuration on %s.", name)
	for _, v := range slices.Concat(data.Copies, data.Docker) {
		p.Losses = append(p.Losses, Loss{Text: "the files of " + v.Name + " on this machine"})
	}
	p.note("This cannot be undone. Backups in a bucket stay, and the recovery file opens them.")
	if data.Dir != "" {
		p.note("The directory %s is your own, so its files stay.", data.Dir)
	}
	return p
}

// HowToRead says where the data is after an uninstall.
func (d Data) HowToRead() string {
	var text strings.Builder
	store := d.Dir
	if d.Image != "" {
		store = "/mnt"
		fmt.Fprintf(&text, "To read the volumes with copies, run this as root:\n  mount -o loop,ro %s /mnt\n", d.Image)
	}
	if store != "" {
		fmt.Fprintf(&text, "Each has its files in %s/volumes/ID/live-*, or else in the newest of its snapshots.\n", store)
	}
	for _, v := range d.Copies {
		fmt.Fprintf(&text, "  %s: %s/volumes/%s\n", v.Name, store, v.Place)
	}
	if len(d.Docker) > 0 {
		text.WriteString("Plain volumes and databases are Docker volumes:\n")
	}
	for _, v := range d.Docker {
		fmt.Fprintf(&text, "  %s: %s\n", v.Name, v.Place)
	}
	text.WriteString("The cluster's state and keys are in /var/lib/waypoint, and the configuration is in /etc/waypoint.\n")
	return text.String()
}
