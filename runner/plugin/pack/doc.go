// Package pack is the builder "pack": it makes a container image of an app's sources with Cloud Native
// Buildpacks, without a Dockerfile.
//
// In the terms of the Buildpacks specification, this package is a platform. The builder's creator runs in a container
// that has neither privileges, nor the engine's socket, nor logins. It writes an OCI layout, which this
// package loads into the engine. The package must not know how images are pushed or run.
//
// # Choosing buildpacks
//
//   - "heroku/nodejs", "heroku/nodejs@5.0.0": The buildpack with this ID in the builder image or, if it is not there,
//     in the buildpack registry. To look in only one of the two, write "urn:cnb:builder:ID" or "urn:cnb:registry:ID".
//   - "./buildpack", "buildpack.tgz", "https://example.com/buildpack.tgz": A buildpack in a folder, or in a tar archive
//     of at most 256 MiB.
//   - "docker://paketobuildpacks/go", "registry.example.com/shop/buildpack:1": A buildpack in an image.
//   - "from=builder": The buildpacks that the builder image would choose. Use this entry to add others before or after
//     them.
//
// The build also reads a "project.toml" (schema 0.1 to 0.3) in the app's directory. That file can set "builder",
// "include" or "exclude", variables, and buildpacks, including "pre", "post" and inline scripts. A builder image in the
// "use" block overrides the file's builder image, and buildpacks in the "use" block replace the file's buildpacks. The
// other attributes of the "use" block are added to the file's settings. An entry of the file is ignored if it has an
// "exec-env" that does not include "production".
//
// # Properties of a build
//
//   - What buildpacks can reach: They get the sources, "static_environment", the app's cache, and the runner's
//     "HTTP_PROXY", "HTTPS_PROXY" and "NO_PROXY". They have the network access of an ordinary container. They get no
//     Linux capabilities, no registry logins, and no access to the engine.
//   - Permissions: With some builder images, such as Paketo's, the app runs as another user than the build. That user
//     can read all of the app's files, and can create files directly in "/workspace". Other files and folders keep the
//     write permissions that they have in your directory, unless the directory was sent to a runner for a remote job.
//   - Updates: Each build pulls the images that it uses again, with the runner's logins. If a pull fails, the build
//     uses the engine's copy. It also uses the engine's copy of an image that you have built there yourself. "docker
//     image prune" removes the copies that newer images have replaced.
//   - Cache: For each app and workspace, the machine that builds has two cache volumes. They stay after "waypoint
//     destroy". "no_cache" and a full disk empty them, and "docker volume ls --filter label=waypoint.pack" lists them.
//   - Versions: Waypoint supports Platform API 0.12 to 0.15, and uses the lifecycle's experimental export to an OCI
//     layout. For a builder image with an older lifecycle, it uses the lifecycle of "buildpacksio/lifecycle:0.17.7".
//   - Not supported: Image extensions, which the builder images for Red Hat UBI use; ".cnb" files; and dependencies in
//     "package.toml".
package pack
