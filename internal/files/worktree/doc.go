// Package worktree selects the project files that rc uploads for a job.
//
// In a Git repository, including submodules and nested repositories, it selects tracked files and
// untracked files that are not ignored. Where Git cannot list the files, the package applies
// .gitignore itself. A .rcignore file overrides both. Credentials and Python environments are
// excluded unless Git tracks them or .rcignore includes them, and rc's own login is always
// excluded. The package never modifies the directory or its repository, and never follows symbolic
// links inside it.
//
// Start with List in tree.go. walk.go selects the files using git.go, patterns.go, rcignore.go and
// credentials.go. volume_credentials.go applies the same credential rules to a volume.
package worktree
