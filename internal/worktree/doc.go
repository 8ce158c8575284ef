// Package worktree lists the files of a directory that rc run --sync sends.
//
// In a repository these are the files that git sees: tracked, or untracked and not ignored. Submodules and
// other repositories in the tree are asked too. Where git has no answer, the .gitignore files decide. A
// .rcignore file overrides both. Credentials are left out unless git tracks them or .rcignore adds them, and
// the login of rc always is. The package never changes the directory or its repository, and follows no link in it.
//
// Start with List in tree.go. walk.go selects the files, with the help of git.go, patterns.go, rcignore.go
// and credentials.go.
package worktree
