// Package volume implements the rc volume commands.
//
// The cluster has no registry of volumes: the project's .rc.yaml declares them, package volumestate
// records their locations, and package filecopy works on their directories as the job's account.
// Adding a volume never changes its sources, and never writes to a volume that is already complete.
// DESIGN.md describes the stored records, and the states after an interrupted sync or move.
//
// Start with add.go. The files belong to these commands:
//
//   - All: session.go reaches the hosts, locate.go finds a checkout's volumes, owner.go decides
//     whether the checkout owns them, and uses.go finds the jobs that use them.
//   - add: entry.go chooses the location, place.go records or forgets it, add_dir.go handles --dir,
//     and existing.go a volume that exists already. upload.go selects the local files, results.go
//     finds the unfetched job results, and merge.go chooses between versions.
//   - sync: sync.go updates a data volume, and sync_outputs.go some paths in an output volume.
//     links.go handles the symlinks that lead out of a volume.
//   - move: move_plan.go plans, and move.go performs the steps. move_add.go and move_manual.go
//     handle rc volume add on another host, and move_lost.go gives advice about a lost host.
//   - clear and remove: clear.go and remove.go, with the guards in delete.go.
//   - list: list.go, and inventory.go for --all. Like remove.go, that works without a project.
package volume
