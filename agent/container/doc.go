// Package container runs the programs of jobs in containers of Docker or Podman.
//
// It calls the command line program of the engine with fixed options. A container has the devices of
// its job and no others, the identity of the user of the job, and no capabilities. Users choose only the
// image, its entrypoint, the command and directories that they can open themselves.
//
// A container is no child of the process that has started it, and continues when that ends. So a
// caller must end it by its name: Container.Stop and Container.Remove work from any process.
//
// Start with Container.
package container
