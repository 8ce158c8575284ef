// Package inventory lists, measures and deletes the volumes that rc has created on this host.
//
// Users control everything in their homes, so each file access runs with the permissions of the
// account that owns the home. A home can also hang, for example on NFS. Therefore no caller waits
// long for a file access, and the number of hanging accesses per account is limited.
package inventory
