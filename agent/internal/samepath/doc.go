// Package samepath shows the directory of a job with --mirror at the path that its project has on the
// submitter's machine.
//
// The submitter chooses that path, so no code with the agent's rights may resolve it. A helper process does.
// It has the job's account, a mount namespace of its own and the right to mount, but none of the job's variables.
// It then gives up that right and all means to gain others, and replaces itself with the job's program.
//
// Start with Plan.Start in start.go. mount.go runs in the helper, and rules.go has the paths that are refused.
package samepath
