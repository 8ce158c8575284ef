// Package volumestate records, on the user's machine, where their volumes are.
//
// A volume's location is personal and can change, so it does not belong in a committed file. The
// state is per cluster and user, and all checkouts on the machine share it. Losing it loses no
// files, because the hosts can list their volumes.
//
// Start with store.go. checkout.go records which volumes each checkout uses, rename.go follows a
// renamed checkout, and copies.go tracks which hosts have a current copy of a volume.
package volumestate
