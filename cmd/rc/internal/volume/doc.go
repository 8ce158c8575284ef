// Package volume implements the rc volume commands.
//
// The cluster has no registry of volumes: the project's .rc.yaml declares them, package volumestate
// records their locations, and package filecopy works on their directories as the job's account.
// Adding a volume never changes its sources, and never writes to a volume that is already complete.
//
// Start with add.go. locate.go finds a checkout's volumes, and place.go records and forgets them.
// results.go finds the unfetched job results, and merge.go chooses between versions.
// upload.go selects the local files, and delete.go guards every deletion.
// sync.go applies local changes, and move.go moves volumes between hosts. inventory.go and
// remove.go also work without a project.
package volume
