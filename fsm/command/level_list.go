package command

// Feature levels version the rules of the replicated state machine. The leader raises the level
// once all controllers support it. A released level must never change, because every build must
// replay the Raft log identically. Exported names in parentheses are declared in level.go, which
// maps commands and fields to levels. Rules that need no new command have unexported constants in
// package fsm.
const (

	// Level 1 (0.1.1) is the baseline at which every new cluster starts.

	// Level 2 (0.2.0) changes backfilling, which jobs are retried after a host failure, and how
	// jobs are recovered after the cluster state is lost.

	// Level 3 (0.3.0) adds CPU slots and resource requests (LevelSlots), dependencies (LevelAfter),
	// project uploads (LevelBundles), container options (LevelImageOptions), array templates
	// (LevelArrays), and requeueing, preemption, --keep and job tokens (LevelRequeue). It also adds
	// job names, racks, hardware checks, selector units and fair turns.

	// Level 4 (0.4.0) adds secrets (LevelSecrets), a record of which job a submission repeats
	// (LevelRepeats), arrays from tables, audit records, job refusals by hosts, nominal GPU memory
	// sizes and the max_priority setting.

	// LevelResults tracks job results in the cluster state.
	LevelResults = 4
	// LevelServices adds services and tokens with model.RoleCaller.
	LevelServices = 4

	// Level 5 (0.5.0) adds kill reasons, service changes and failover records, all under
	// LevelServed.

	// LevelServed passes all of a job's files to later attempts. Hosts serve the files that the
	// controllers do not store.
	LevelServed = 5
	// LevelGroups adds groups and hard limits.
	LevelGroups = 5

	// Level 6 (0.6.0) adds environment builds (LevelSetup), one pipe for stdout and stderr
	// (LevelMerge), waiting for an unreachable host before a retry (LevelRetryWait), cluster time
	// corrections (LevelClockSet) and reports of missing input paths. The scheduler favors group
	// members on their hosts, lends devices, and picks small and old GPUs last.

	// LevelSavedRest makes rc save also store the files outside the result paths.
	LevelSavedRest = 6
	// LevelResultsDelete records rc files --delete in the Raft log.
	LevelResultsDelete = 6

	// Level 7 (0.7.0) adds --mirror (LevelMirror), terminals with stored logs (LevelScreen), kills
	// that begin with SIGINT (LevelInterrupt), webhooks for rc status problems (LevelProblems) and
	// removal of controllers that have no record (LevelRemoved). It also records fault causes and
	// who stopped a service.

	// LevelPurge allows deleting a job's files from the controllers.
	LevelPurge = 7
	// LevelSignIn adds the single sign-on commands, TokenCreate.ValidMS, and the GroupSet fields
	// for individual members and claims.
	LevelSignIn = 7

	// Level 8 (0.8.0) adds volumes (LevelVolumes), mirrored home directories (LevelMirrorHome) and
	// outage reports.

	// LevelFinalRevocation prevents a revoked sign-in token from being restored.
	LevelFinalRevocation = 8
	// LevelClientSecret adds model.Issuer.ClientSecret.
	LevelClientSecret = 8
	// LevelSignOut adds TokenRevoke.SignOut.
	LevelSignOut = 8

	// Level 9 makes a job wait for a file server that does not respond.

	// LevelAuditedActions records leadership transfers and volume deletions in the Raft log.
	LevelAuditedActions = 9

	// Level 10 stores more about the problems of rc status.

	// LevelProblemTitles adds the Title and Hosts of a model.Problem.
	LevelProblemTitles = 10
	// levelDiskFull adds Outcome.DiskFull. Such a failure makes no device suspect.
	levelDiskFull = 10

	// Level 11 separates users by default, and adds the submitter's umask (LevelUmask).

	// LevelRevokedNames records the names of revoked users, and adds the SameUser fields that permit
	// their reuse.
	LevelRevokedNames = 11
	// LevelPausedUsers makes jobs wait while unfetched results fill a host's disk, and ends
	// model.Work.LastResort.
	LevelPausedUsers = 11

	// Level 12 keeps jobs from running with other code or data than the submitter expects.

	// levelOutsideModel adds Outcome.OutsideModel.
	levelOutsideModel = 12
)
