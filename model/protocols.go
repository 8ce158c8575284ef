package model

// Agent protocols version the messages between agents and controllers. Each constant is the first
// version that supports a feature. JobSpec.HostProtocol returns the version that a job requires,
// and wire.AgentProtocol is the version of this build.
const (

	// Protocol 1 is the oldest that controllers accept (wire.MinAgentProtocol).

	// Protocol 2 adds the Idle field to heartbeats.

	// Protocol 3 (0.1.1, 0.2.0) adds container images (protocolImages).

	// Protocol 4 was first released as part of protocol 5.

	// protocolBundles starts jobs with uploaded project files.
	protocolBundles = 4

	// Protocol 5 (0.3.0) adds GPU usage history (wire.GPUHistoryProtocol).

	// protocolMemory adds memory limits.
	protocolMemory = 5
	// protocolImageOptions adds the options in JobSpec.HasImageOptions.
	protocolImageOptions = 5
	// ProtocolRequeue adds the signal that warns a job before it is stopped, Outcome.Warned, and
	// the options --requeue, --preemptible and --keep.
	ProtocolRequeue = 5

	// Protocol 6 (0.4.0).

	// ProtocolResults uploads results and starts jobs with earlier results.
	ProtocolResults = 6
	// ProtocolSecrets masks secrets in job logs.
	ProtocolSecrets = 6
	// ProtocolServices runs service jobs.
	ProtocolServices = 6

	// Protocol 7 (0.5.0).

	// ProtocolServed lets hosts download results from each other.
	ProtocolServed = 7
	// ProtocolConfined enforces Job.ConfinedBy: on the host of a group that allows no guests, a
	// non-member's file transfer can only download the files of its job.
	ProtocolConfined = 7

	// Protocol 8 (0.6.0) deletes job directories on request (wire.DeleteProtocol).

	// ProtocolSetup builds a job's software environment with its --setup command.
	ProtocolSetup = 8

	// Protocol 9 (0.7.0) purges uploaded project files (wire.PurgeProtocol), shares a deadline
	// among ranks, and can begin a kill with SIGINT.

	// ProtocolMirror shows a job its project at the submitter's path (JobSpec.Mirror). Older agents
	// run the job without it.
	ProtocolMirror = 9

	// Protocol 10 (0.8.0) tells hosts which results were downloaded (wire.FetchedProtocol).

	// ProtocolMirrorHome gives a job the submitter's home path (Mirror.Home). Older agents run the
	// job without it.
	ProtocolMirrorHome = 10
	// ProtocolVolumes mounts volumes.
	ProtocolVolumes = 10

	// Protocol 11 (0.9.0) lists and deletes volumes (wire.VolumesProtocol), and spreads
	// reconnects (wire.Welcome.SpreadMS).
)
