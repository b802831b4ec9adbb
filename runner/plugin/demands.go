package plugin

import "context"

// Demands are what the instances of an app need of their machines.
type Demands struct {
	// Placement has the rules that a machine must match. See package placement.
	Placement []string
	// Memory is how many bytes each instance reserves.
	Memory uint64
	// Powers are the settings that need an allowance from an admin.
	Powers []Power
	// Mounts describe what the instances mount, such as "the volume data at /data".
	Mounts []string
	// Standalone says that the instances can run only on the runner's own machine.
	Standalone bool
}

// Power is a setting that gives instances power over their machine.
type Power struct {
	Allowance string // a name of package allowance
	Setting   string // for messages, such as "the device /dev/kvm"
}

// Allowances returns the allowance of each power.
func (d Demands) Allowances() (names []string) {
	for _, power := range d.Powers {
		names = append(names, power.Allowance)
	}
	return names
}

// Demander is the body of a platform whose instances can have demands.
type Demander interface {
	// Demands returns those demands that follow from the values that the body has.
	Demands(app App) Demands
}

// Placer is a platform that runs instances on the machines that match their placement.
type Placer interface {
	// CheckPlacement returns an error if no machine can run instances with these demands. It changes nothing.
	CheckPlacement(ctx context.Context, demands Demands, labels Labels) error
}

// Spare returns the machine that apps with one instance should avoid, or "".
type Spare func(ctx context.Context) string

// Labels returns the present labels of the cluster's machines, by the names of the machines in lower case.
type Labels func(ctx context.Context) (map[string]map[string]string, error)
