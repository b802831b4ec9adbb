// Package sandbox runs the commands of confined jobs in containers. Such a container has the job's files and, read-only,
// the machine's programs. It has no capabilities, and nothing else of the machine or of the runner's user.
// The package also gives the commands and builds of all jobs a lower priority than apps.
//
// The package must not know why a job is confined, nor what a command is for.
//
// # What a command has
//
//   - The job's files: They have their usual path, and new files belong to the runner's user. In a job from Git, "git"
//     can read the repository, but cannot change it. A sent directory has none.
//   - The machine's programs, read-only: These are "/usr", and each directory of "/opt" that the runner's "PATH",
//     "GOROOT" or "JAVA_HOME" leads into. Keep no secrets there. "/usr/src", and "etc", "src" and "var" in
//     "/usr/local", are hidden.
//   - A few files of "/etc": They include the CA certificates, the time zone and Debian's alternatives.
//   - An empty home directory: It lasts for the job, so the caches of Go and npm begin empty in each job. "/tmp" lasts
//     for the command.
//   - A network: The rules for confined containers apply.
//
// The command has no capabilities, no Docker engine, and no programs or logins from a home directory. Its processes end
// when it exits, when the job is canceled, and when the runner is killed.
//
// A runner refuses such commands unless it has a Docker engine on its own Linux machine. With the allowance
// "runner-user", they run directly as the runner's user, and reach all that this user can.
package sandbox
