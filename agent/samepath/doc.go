// Package samepath mounts the directory of a --mirror job at the path that its project has on the
// submitter's machine. It also mounts the volumes of a job (volume.go, volume_mount.go), and
// its account's home at the path of the submitter's home (home.go).
//
// The submitter chooses that path, so it is never resolved with the agent's permissions. A helper
// process mounts it. The helper runs as the job's account in a new mount namespace, without the job's
// environment variables. It then drops its privileges and executes the job's program.
//
// Linux lets processes outside a namespace rename or delete its mount points. To keep other users
// from doing so, the helper covers each directory in which they could (exposure.go, mount.go). The
// account itself still can, so the shim watches the path and remounts it (watch.go, remount.go).
//
// Start with Plan.Start in start.go. rules.go lists the refused paths, and mountpoint.go creates and
// removes mount points on the host.
package samepath
