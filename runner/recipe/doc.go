// Package recipe converts the evaluated apps of a project file to recipes, and recipes back to a project.
//
// It must not know jobs, or call the cluster. Whoever may deploy can store any content, so a project from recipes needs
// the same confinement as one from a file.
//
// # What a restored version has
//
//   - The image: The very image that ran, even if its tag has moved. An update takes the newest build instead.
//   - The login to a registry: It is kept only if the app pulls a tag from there, or if a swarm pulls the image from
//     there. Updates and backups need it.
//   - The "deploy" block, variables, files, Compose's "configs" and "secrets": The values that they had.
//   - Health checks, ports, schedules, "idle" and the order of the start: The same.
//   - The rules of the "url" block: The same, unless the app has rules now. A changed password stays changed.
//   - The URLs of databases, "url_of" and "host_of": The present ones of the workspace.
//   - The number of instances: That of the last "waypoint scale". An app that was scaled to 0 is not deployed.
//   - "placement": The same. If no machine matches, or the data is on another one, a restore drops it with a warning.
//   - directories of the project that a runner has kept: Their volumes, and their files in the image.
//   - Text files of the project that a job on your own machine has mounted with ":ro": Copies, up to 64 KiB for each
//     app. The app needs the entrypoint and a writable root file system.
//   - Other binds, and external volumes: The same paths and names. The app does not start until they exist.
//   - Builds, tasks, hooks and "before_release": They do not run, except that an update runs tasks and
//     "before_release".
//
// If a limited token has deployed an app or a database, its limits apply, whoever restores it.
//
// A backup that is restored beside its workspace follows the rules of forks. It has no project file, so these things
// differ until you run "waypoint up" there:
//
//   - Expressions keep the results that they had in the source, including "workspace.name" and values from "-var".
//   - If the source's "workspace" blocks do not apply, their variables and files are withheld. A "use" block among them
//     stays, without its "static_environment".
package recipe
