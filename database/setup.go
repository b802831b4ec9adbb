package database

// Step is something that a job does to make a database what its spec says. The runner brings a step's script,
// whereas the servers send the script for actions. So a step needs neither a member nor a certain release of the
// servers. A script that fails exits with a code other than 0, and says why.
type Step int

const (
	// StepInstall adds what the spec needs to the image. It runs as root, while the image is built.
	StepInstall Step = iota + 1
	// StepCheckImage fails if the image cannot run the database. It runs in a container without a network.
	StepCheckImage
	// StepCheckParameters fails if the engine would refuse or ignore a parameter. It runs in the image or in any
	// member.
	StepCheckParameters
	// StepLowerLimits applies the parameters that a member can only lower after the primary has. It runs in each
	// member, the primary first, and prints something if it has restarted the member's server.
	StepLowerLimits
	// StepCreateExtensions runs in the primary, and prints what it has done.
	StepCreateExtensions
	// StepVerifyParameters runs in each member. For each parameter that is not in effect, it prints a line with the
	// name, a space and the reason.
	StepVerifyParameters
)
