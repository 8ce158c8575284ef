// Package setupenv builds the environments of --setup, and starts jobs in them.
//
// The main process of such a job is at first Main of this package. So a build has the user, the
// container, the limits and the output of its job, and is stopped with it. Main finds or builds the
// environment, and then replaces itself with the job's program. It works with any package manager.
//
// Start with run in run.go. store.go has the files, which the agent shares to delete what is not in
// use. agent/DESIGN.md explains the rules.
package setupenv
